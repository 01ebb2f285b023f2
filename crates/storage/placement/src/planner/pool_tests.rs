//! Tests that the planner treats all pools alike.

use proptest::prelude::*;

use super::*;
use crate::fleet::{DiskState, RackId};
use crate::identity::NodeId;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn a_plan_depends_on_the_pool_only_in_its_group_ids(pool in any::<u16>().prop_map(PoolId), count in 4u64..9) {
        let changes = |pool: PoolId| {
            let disk = |number: u64| DiskSpec {
                id: DiskId(number.into()),
                node: NodeId(number),
                rack: RackId(0),
                weight: 1,
                state: DiskState::In,
            };
            let mut disks: Vec<DiskSpec> = (0..count).map(disk).collect();
            let mut table = Table::vacant_in(pool, "2+1".parse().unwrap(), disks.len());
            table.apply(&plan(&table, &disks)).unwrap();
            disks[0].state = DiskState::Suspect;
            let wanted = table.groups().take(50).map(|(group, _)| (group, DiskId(0))).collect();
            let change = plan_early_replacement(&table, &disks, &wanted);
            table.apply(&change).unwrap();
            (change.moves, table.encode())
        };
        let ((moves, encoded), (first_moves, first_encoded)) = (changes(pool), changes(PoolId::FIRST));
        let in_pool = |step: Move| Move { group: GroupId::new(pool, step.group.index()), ..step };
        prop_assert!(!moves.is_empty());
        prop_assert_eq!(moves, first_moves.into_iter().map(in_pool).collect::<Vec<_>>());
        prop_assert_eq!(encoded, first_encoded);
    }
}
