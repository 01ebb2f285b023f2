//! Formats the output of `stonecrop admin table list` as text.

use std::fmt::Write;

use admin_wire::cluster::{SlotState, Table};

/// Formats one line per placement group: its number, its epoch, and the disk id prefix of each slot. If there
/// are several pools, a heading precedes the groups of each.
pub(super) fn of(table: &Table) -> Result<String, std::fmt::Error> {
    let mut out = String::new();
    let groups = s3_client::count(table.groups.len() as u64, "placement group");
    writeln!(out, "version {}, {}, {groups}", table.version, table.profile)?;
    writeln!(
        out,
        "A>B: moving from disk A to disk B, which receives new shards; +A: rebuilding on disk A; -: no disk"
    )?;
    let has_pools = table.groups.windows(2).any(|pair| pair[0].pool != pair[1].pool);
    let mut previous = None;
    for group in &table.groups {
        if let (Some(pool), Some(profile)) = (group.pool, &group.profile)
            && has_pools
            && previous.replace(pool) != Some(pool)
        {
            writeln!(out, "pool {pool}, {profile}")?;
        }
        write!(out, "{:>5} epoch {:<5}", group.group, group.epoch)?;
        for slot in &group.slots {
            let [disk, from] = [&slot.disk, &slot.from].map(|disk| disk.as_deref().unwrap_or_default());
            match slot.state {
                SlotState::Stable => write!(out, " {disk:.8}")?,
                SlotState::Moving => write!(out, " {from:.8}>{disk:.8}")?,
                SlotState::Rebuilding => write!(out, " +{disk:.8}")?,
                SlotState::Vacant | SlotState::Other(_) => write!(out, " -")?,
            }
        }
        writeln!(out)?;
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_of_several_pools_has_a_heading() {
        let group =
            |pool: u16, profile: &str| json!({ "group": 0, "pool": pool, "profile": profile, "epoch": 1, "slots": [] });
        let groups = [group(0, "1+0"), group(0, "1+0"), group(2, "4+2")];
        let table = json!({ "version": 1, "profile": "4+2", "groups": groups });
        let printed = of(&serde_json::from_value(table).unwrap()).unwrap();
        let headings: Vec<&str> = printed.lines().filter(|line| line.starts_with("pool")).collect();
        assert_eq!(headings, ["pool 0, 1+0", "pool 2, 4+2"]);
    }

    #[test]
    fn states_of_slots_are_told_apart() {
        let slots = json!([
            { "state": "stable", "disk": "0123456789" },
            { "state": "moving", "disk": "aaaaaaaaaa", "from": "bbbbbbbbbb" },
            { "state": "rebuilding", "disk": "cccccccccc" },
            { "state": "vacant" },
        ]);
        let groups = json!([{ "group": 3, "epoch": 17, "slots": slots }]);
        let table = json!({ "version": 17, "profile": "2+2", "groups": groups });
        let printed = of(&serde_json::from_value(table).unwrap()).unwrap();
        assert!(printed.ends_with("    3 epoch 17    01234567 bbbbbbbb>aaaaaaaa +cccccccc -\n"), "{printed}");
    }
}
