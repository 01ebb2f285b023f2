//! Formats the output of `stonecrop admin upgrade` as text.

use std::fmt::Write;

use admin_wire::cluster::Upgrade;

/// Formats the cluster's feature level, the highest level of each node, and advice for nodes that lag behind.
pub(super) fn of(upgrade: &Upgrade) -> Result<String, std::fmt::Error> {
    let mut out = String::new();
    let Upgrade { level, highest, nodes } = upgrade;
    writeln!(out, "The cluster is at feature level {level}. This release supports up to level {highest}.")?;
    for node in nodes {
        let number = node.node;
        write!(out, "node {number:<3} ")?;
        match node.highest {
            Some(reached) if reached < *highest => {
                writeln!(out, "supports level {reached}: restart it with the new release")?;
            }
            Some(reached) => writeln!(out, "supports level {reached}")?,
            None => {
                writeln!(out, "does not respond: start it, or remove it with `stonecrop admin node delete {number}`")?;
            }
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_outdated_node_is_listed_with_the_remedy() {
        let nodes = json!([{ "node": 1, "highest": 2 }, { "node": 2, "highest": 1 }, { "node": 3, "highest": null }]);
        let upgrade = json!({ "level": 1, "highest": 2, "nodes": nodes });
        let printed = of(&serde_json::from_value(upgrade).unwrap()).unwrap();
        let expected = "\
The cluster is at feature level 1. This release supports up to level 2.
node 1   supports level 2
node 2   supports level 1: restart it with the new release
node 3   does not respond: start it, or remove it with `stonecrop admin node delete 3`
";
        assert_eq!(printed, expected);
    }
}
