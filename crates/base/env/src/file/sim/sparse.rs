//! [`SparseBytes`]: the bytes of a simulated file. Its preallocated end occupies no memory.

/// A sequence of `len` bytes. Those after `stored` are zero.
#[derive(Clone, Default)]
pub(super) struct SparseBytes {
    stored: Vec<u8>,
    len: usize,
}

impl SparseBytes {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Truncates the sequence, or extends it with zeros.
    pub(super) fn resize(&mut self, len: usize) {
        self.stored.truncate(len);
        self.len = len;
    }

    /// Fills `buffer` from `start`. Returns `None` if the range exceeds the sequence.
    pub(super) fn read(&self, buffer: &mut [u8], start: usize) -> Option<()> {
        start.checked_add(buffer.len()).filter(|end| *end <= self.len)?;
        let stored = self.stored.get(start..).unwrap_or_default();
        let (copied, zeros) = buffer.split_at_mut(stored.len().min(buffer.len()));
        copied.copy_from_slice(&stored[..copied.len()]);
        zeros.fill(0);
        Some(())
    }

    /// Returns `count` bytes from `start` for writing. The sequence grows if it is too short.
    pub(super) fn range_mut(&mut self, start: usize, count: usize) -> &mut [u8] {
        let end = start + count;
        if self.stored.len() < end {
            self.stored.resize(end, 0);
        }
        self.len = self.len.max(end);
        &mut self.stored[start..end]
    }
}

#[cfg(test)]
mod tests {
    use super::super::rng::Rng;
    use super::*;

    #[test]
    fn random_changes_have_the_effects_that_they_have_on_a_vector() {
        let mut rng = Rng::new(1);
        let mut below = |bound| usize::try_from(rng.below(bound)).unwrap();
        let (mut sparse, mut model) = (SparseBytes::default(), Vec::new());
        for value in (1..=u8::MAX).cycle().take(5000) {
            let (start, count) = (below(64), below(16));
            if below(2) == 0 {
                sparse.resize(start);
                model.resize(start, 0);
            } else {
                sparse.range_mut(start, count).fill(value);
                model.resize(model.len().max(start + count), 0);
                model[start..start + count].fill(value);
            }
            let (start, mut buffer) = (below(64), vec![u8::MAX; below(32)]);
            let read = sparse.read(&mut buffer, start).map(|()| buffer.as_slice());
            assert_eq!((sparse.len(), read), (model.len(), model.get(start..start + buffer.len())));
        }
    }
}
