//! Stonecrop's equivalents of the admin routes and `mc admin` commands that it does not implement.

/// Parts of the names of routes and commands, each with their replacement. The first match applies.
const EQUIVALENTS: [(&[&str], &str); 16] = [
    (&["prometheus"], "`stonecrop admin metrics-token`"),
    (&["healthinfo", "obdinfo", "metrics"], "`stonecrop admin info`"),
    (&["heal"], "`stonecrop admin heal`"),
    (&["trace"], "`stonecrop admin trace`"),
    (&["tier"], "`stonecrop admin class`"),
    (&["replicat", "remote-target"], "`stonecrop site` and `stonecrop replicate`"),
    (&["pools", "decom"], "`stonecrop admin disk` and `stonecrop admin node`"),
    (&["rebalance"], "`stonecrop admin rebalance`"),
    (&["speedtest"], "`stonecrop admin speedtest`"),
    (&["import-"], "`stonecrop import`"),
    (&["export-"], "`stonecrop backup`"),
    (&["config", "idp"], "the settings that `stonecrop server --help` lists"),
    (&["kms"], "`stonecrop key`"),
    (&["service", "update"], "the service manager to restart or upgrade `stonecrop server`"),
    (&["log"], "the standard error of `stonecrop server`"),
    (&["job"], "`stonecrop sync` or a lifecycle rule"),
];

/// Returns the replacement of the route or command `name`, as the object of a sentence that starts with "use".
pub fn equivalent(name: &str) -> &'static str {
    let found = EQUIVALENTS.iter().find(|(parts, _)| parts.iter().any(|part| name.contains(part)));
    found.map_or("`stonecrop admin --help`", |(_, advice)| advice)
}
