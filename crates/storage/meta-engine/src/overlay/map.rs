//! A persistent (copy-on-write) ordered map whose clones share unchanged nodes.

use std::borrow::Borrow;
use std::sync::Arc;

/// Maximum entries per node of the copy-on-write B-tree. Wider nodes make lookups cheaper, and the first change after a
/// clone more expensive.
const NODE_SIZE_MAX: usize = 24;

/// The weight of a range of overlay entries: their counts in total and by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Weight {
    /// The total number of overlay entries in the range.
    pub(crate) entries: usize,
    /// The number of overlay entries that remove a record known to exist in the lower layers.
    pub(crate) removing: usize,
    /// The number of overlay entries that hold a value, or remove a key whose presence in the lower layers is unknown.
    pub(crate) others: usize,
}

impl Weight {
    fn plus(self, other: Self) -> Self {
        Self {
            entries: self.entries + other.entries,
            removing: self.removing + other.removing,
            others: self.others + other.others,
        }
    }

    /// Subtracts the weight of `part`, a subset of these entries.
    pub(crate) fn without(self, part: Self) -> Self {
        Self {
            entries: self.entries - part.entries,
            removing: self.removing - part.removing,
            others: self.others - part.others,
        }
    }
}

/// A value that adds to the [`Weight`] of its map.
pub(crate) trait Weigh {
    /// Returns the weight of an entry with this value.
    fn weight(&self) -> Weight;
}

/// An ordered map: a copy-on-write B-tree whose inner nodes store the total weight of each subtree.
///
/// `clone` takes constant time. A change copies the nodes from the root to its leaf, but only those that another copy
/// still shares: a run of changes without a clone in between works in place.
#[derive(Clone)]
pub(crate) struct PersistentMap<K, V> {
    root: Option<Arc<Node<K, V>>>,
    len: usize,
}

enum Node<K, V> {
    Leaf(Vec<Arc<(K, V)>>),
    Inner(Vec<Child<K, V>>),
}

struct Child<K, V> {
    /// A lower bound of the keys in the subtree. It is meaningless for the first child.
    first: K,
    weight: Weight,
    node: Arc<Node<K, V>>,
}

impl<K, V: Weigh> Child<K, V> {
    fn new(first: K, node: Arc<Node<K, V>>) -> Self {
        Self { first, weight: node.weight(), node }
    }
}

impl<K, V: Weigh> Node<K, V> {
    fn weight(&self) -> Weight {
        match self {
            Self::Leaf(entries) => weigh(entries),
            Self::Inner(children) => sum(children),
        }
    }
}

fn weigh<K, V: Weigh>(entries: &[Arc<(K, V)>]) -> Weight {
    entries.iter().fold(Weight::default(), |weight, entry| weight.plus(entry.1.weight()))
}

fn sum<K, V>(children: &[Child<K, V>]) -> Weight {
    children.iter().fold(Weight::default(), |weight, child| weight.plus(child.weight))
}

/// The outcome of changing one entry below a node.
struct Updated<K, V, R> {
    result: R,
    /// The entry's weight before the change, or `None` if the entry is new.
    before: Option<Weight>,
    after: Weight,
    /// The new right sibling of the node, if an insertion split it.
    split: Option<Child<K, V>>,
}

impl<K: Clone, V> Clone for Node<K, V> {
    fn clone(&self) -> Self {
        match self {
            Self::Leaf(entries) => Self::Leaf(entries.clone()),
            Self::Inner(children) => Self::Inner(children.clone()),
        }
    }
}

impl<K: Clone, V> Clone for Child<K, V> {
    fn clone(&self) -> Self {
        Self { first: self.first.clone(), weight: self.weight, node: self.node.clone() }
    }
}

impl<K, V> Default for PersistentMap<K, V> {
    fn default() -> Self {
        Self { root: None, len: 0 }
    }
}

impl<K: Ord + Clone, V: Clone + Weigh> PersistentMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let mut node = self.root.as_deref()?;
        loop {
            match node {
                Node::Inner(children) => node = &children[child_of(children, key)].node,
                Node::Leaf(entries) => {
                    let position = entries.binary_search_by(|entry| entry.0.borrow().cmp(key)).ok()?;
                    return Some(&entries[position].1);
                }
            }
        }
    }

    /// Applies `change` to the value of `key`, inserting `V::default()` first when there is none.
    pub(crate) fn update<R>(&mut self, key: K, change: impl FnOnce(&mut V) -> R) -> R
    where
        V: Default,
    {
        let root = self.root.get_or_insert_with(|| Arc::new(Node::Leaf(Vec::new())));
        let Updated { result, before, split, .. } = update_below(root, key, change);
        self.len += usize::from(before.is_none());
        if let Some(right) = split {
            let left = Child::new(right.first.clone(), root.clone());
            *root = Arc::new(Node::Inner(vec![left, right]));
        }
        result
    }

    /// Returns the total weight of the entries with keys less than `key`.
    pub(crate) fn weight_before<Q: Ord + ?Sized>(&self, key: &Q) -> Weight
    where
        K: Borrow<Q>,
    {
        let mut weight = Weight::default();
        let mut next = self.root.as_deref();
        while let Some(node) = next {
            next = match node {
                Node::Inner(children) => {
                    let position = child_of(children, key);
                    weight = weight.plus(sum(&children[..position]));
                    Some(&children[position].node)
                }
                Node::Leaf(entries) => {
                    let position = entries.partition_point(|entry| entry.0.borrow() < key);
                    weight = weight.plus(weigh(&entries[..position]));
                    None
                }
            };
        }
        weight
    }

    /// Returns the key at the zero-based `position`.
    pub(crate) fn key_at(&self, mut position: usize) -> Option<&K> {
        let mut node = self.root.as_deref()?;
        loop {
            match node {
                Node::Leaf(entries) => return entries.get(position).map(|entry| &entry.0),
                Node::Inner(children) => {
                    let child = children.iter().find(|child| {
                        let is_here = position < child.weight.entries;
                        position -= if is_here { 0 } else { child.weight.entries };
                        is_here
                    });
                    node = &child?.node;
                }
            }
        }
    }

    /// Iterates over all entries in key order.
    pub(crate) fn iter(&self) -> MapIter<'_, K, V> {
        let mut iter = MapIter { above: Vec::new(), leaf: [].iter() };
        if let Some(root) = &self.root {
            iter.enter(root);
        }
        iter
    }

    /// Returns a cursor positioned before the first entry.
    pub(crate) fn cursor(&self) -> MapCursor<K, V> {
        let mut cursor = MapCursor { map: self.clone(), path: Vec::new() };
        cursor.descend(self.root.clone(), |_| 0, |_| 0);
        cursor
    }
}

/// Returns the index of the child whose subtree covers `key`.
fn child_of<K: Borrow<Q>, V, Q: Ord + ?Sized>(children: &[Child<K, V>], key: &Q) -> usize {
    children[1..].partition_point(|child| child.first.borrow() <= key)
}

fn update_below<K: Ord + Clone, V: Clone + Default + Weigh, R>(
    node: &mut Arc<Node<K, V>>,
    key: K,
    change: impl FnOnce(&mut V) -> R,
) -> Updated<K, V, R> {
    match Arc::make_mut(node) {
        Node::Leaf(entries) => match entries.binary_search_by(|entry| entry.0.cmp(&key)) {
            Ok(position) => {
                let value = &mut Arc::make_mut(&mut entries[position]).1;
                let before = Some(V::weight(value));
                let result = change(&mut *value);
                Updated { result, before, after: V::weight(value), split: None }
            }
            Err(position) => {
                let mut value = V::default();
                let result = change(&mut value);
                let after = value.weight();
                entries.insert(position, Arc::new((key, value)));
                let split = split_off(entries).map(|right| {
                    let first = right[0].0.clone();
                    Child::new(first, Arc::new(Node::Leaf(right)))
                });
                Updated { result, before: None, after, split }
            }
        },
        Node::Inner(children) => {
            let position = child_of(children, &key);
            let child = &mut children[position];
            let Updated { result, before, after, split } = update_below(&mut child.node, key, change);
            // Weighing the child again would follow a pointer to each of its entries.
            let moved = split.as_ref().map(|right| right.weight).unwrap_or_default();
            child.weight = child.weight.plus(after).without(before.unwrap_or_default()).without(moved);
            let split = split.and_then(|right| {
                children.insert(position + 1, right);
                split_off(children).map(|right| {
                    let first = right[0].first.clone();
                    Child::new(first, Arc::new(Node::Inner(right)))
                })
            });
            Updated { result, before, after, split }
        }
    }
}

/// Splits off the upper half of `items` if the node is overfull.
fn split_off<T>(items: &mut Vec<T>) -> Option<Vec<T>> {
    (NODE_SIZE_MAX < items.len()).then(|| items.split_off(items.len() / 2))
}

/// An iterator over the entries of a map, in key order.
pub(crate) struct MapIter<'a, K, V> {
    /// The unvisited children of each node on the path from the root.
    above: Vec<std::slice::Iter<'a, Child<K, V>>>,
    leaf: std::slice::Iter<'a, Arc<(K, V)>>,
}

impl<'a, K, V> MapIter<'a, K, V> {
    fn enter(&mut self, mut node: &'a Node<K, V>) {
        loop {
            match node {
                Node::Leaf(entries) => {
                    self.leaf = entries.iter();
                    return;
                }
                Node::Inner(children) => {
                    self.above.push(children[1..].iter());
                    node = &children[0].node;
                }
            }
        }
    }
}

impl<'a, K, V> Iterator for MapIter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.leaf.next() {
                return Some((&entry.0, &entry.1));
            }
            match self.above.last_mut()?.next() {
                Some(child) => self.enter(&child.node),
                None => {
                    self.above.pop();
                }
            }
        }
    }
}

/// A position between two entries, in a snapshot of the map taken when the cursor was created.
pub(crate) struct MapCursor<K, V> {
    map: PersistentMap<K, V>,
    /// The nodes from the root to a leaf, each with the index of the current child or of the next entry.
    path: Vec<(Arc<Node<K, V>>, usize)>,
}

impl<K: Ord + Clone, V: Clone> MapCursor<K, V> {
    /// Returns the cursor's snapshot of the map.
    pub(crate) fn map(&self) -> &PersistentMap<K, V> {
        &self.map
    }

    /// Moves before the first entry whose key is at least `key`.
    pub(crate) fn seek<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        self.path.clear();
        self.descend(
            self.map.root.clone(),
            |children| child_of(children, key),
            |entries| entries.partition_point(|entry| entry.0.borrow() < key),
        );
    }

    /// Returns the next entry without advancing.
    pub(crate) fn peek(&mut self) -> Option<&(K, V)> {
        self.settle();
        match self.path.last() {
            Some((node, position)) => match node.as_ref() {
                Node::Leaf(entries) => entries.get(*position).map(|entry| entry.as_ref()),
                Node::Inner(_) => None,
            },
            None => None,
        }
    }

    /// Advances past the next entry.
    pub(crate) fn advance(&mut self) {
        self.settle();
        if let Some((_, position)) = self.path.last_mut() {
            *position += 1;
        }
    }

    /// Moves to the next leaf if the current one is exhausted.
    fn settle(&mut self) {
        while let Some((node, position)) = self.path.last() {
            let next = match node.as_ref() {
                Node::Leaf(entries) if *position < entries.len() => return,
                Node::Inner(children) if *position + 1 < children.len() => children[*position + 1].node.clone(),
                Node::Leaf(_) | Node::Inner(_) => {
                    self.path.pop();
                    continue;
                }
            };
            let last = self.path.len() - 1;
            self.path[last].1 += 1;
            self.descend(Some(next), |_| 0, |_| 0);
        }
    }

    fn descend(
        &mut self,
        from: Option<Arc<Node<K, V>>>,
        child: impl Fn(&[Child<K, V>]) -> usize,
        entry: impl Fn(&[Arc<(K, V)>]) -> usize,
    ) {
        let mut next = from;
        while let Some(node) = next.take() {
            let position = match node.as_ref() {
                Node::Leaf(entries) => entry(entries),
                Node::Inner(children) => {
                    let position = child(children);
                    next = Some(children[position].node.clone());
                    position
                }
            };
            self.path.push((node, position));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    impl Weigh for u32 {
        fn weight(&self) -> Weight {
            Weight { entries: 1, removing: (self % 3) as usize, others: (self % 5) as usize }
        }
    }

    fn entries(map: &PersistentMap<u16, u32>) -> Vec<(u16, u32)> {
        let mut cursor = map.cursor();
        let mut found = Vec::new();
        while let Some(entry) = cursor.peek().copied() {
            found.push(entry);
            cursor.advance();
        }
        found
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn behaves_as_a_sorted_map_and_copies_stay_as_they_were(
            changes in prop::collection::vec((0..2000u16, any::<u32>(), prop::bool::weighted(0.05)), 0..1500),
            seeks in prop::collection::vec(0..2100u16, 20),
        ) {
            let mut map = PersistentMap::default();
            let mut model = BTreeMap::new();
            let mut copies = Vec::new();
            for (key, value, copy) in changes {
                map.update(key, |found: &mut u32| *found = value);
                model.insert(key, value);
                prop_assert_eq!(map.len(), model.len());
                if copy {
                    copies.push((map.clone(), model.clone()));
                }
            }
            copies.push((map, model));
            for (map, model) in copies {
                prop_assert_eq!(entries(&map), model.clone().into_iter().collect::<Vec<_>>());
                prop_assert!(map.iter().eq(model.iter()));
                let mut cursor = map.cursor();
                for seek in &seeks {
                    cursor.seek(seek);
                    let expected = model.range(seek..).next().map(|(key, value)| (*key, *value));
                    prop_assert_eq!(cursor.peek().copied(), expected);
                    prop_assert_eq!(map.get(seek), model.get(seek));
                    let before = model.range(..seek).map(|(_, value)| value.weight());
                    prop_assert_eq!(map.weight_before(seek), before.fold(Weight::default(), Weight::plus));
                    let position = usize::from(*seek);
                    prop_assert_eq!(map.key_at(position), model.keys().nth(position));
                }
            }
        }
    }
}
