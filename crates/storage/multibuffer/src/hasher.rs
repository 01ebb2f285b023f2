//! [`Hasher`]: the running hash of one message, with the buffering of partial blocks and the final padding.

use crate::algorithm::{Algorithm, BLOCK_SIZE, Block, State};
use crate::kernel::{Kernel, LANES_MAX};

/// The running hash of one message.
#[derive(Clone, Copy, Debug)]
pub struct Hasher {
    algorithm: Algorithm,
    state: State,
    /// The start of the last block, if that is incomplete.
    partial: Block,
    size: u64,
}

impl Hasher {
    /// Starts the hash of a message.
    pub fn new(algorithm: Algorithm) -> Self {
        Self { algorithm, state: algorithm.initial_state(), partial: [0; BLOCK_SIZE], size: 0 }
    }

    /// Returns the number of bytes that were added.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the number of bytes that complete the current block, or 0 at a block boundary.
    pub fn missing_size(&self) -> usize {
        (BLOCK_SIZE - self.partial_size()) % BLOCK_SIZE
    }

    /// Adds the next bytes of the message.
    pub fn update(&mut self, bytes: &[u8]) {
        let (head, rest) = bytes.split_at(self.missing_size().min(bytes.len()));
        let (blocks, tail) = rest.as_chunks();
        self.buffer(head);
        self.compress(blocks);
        self.size += size_of_val(blocks) as u64;
        self.buffer(tail);
    }

    /// Adds the same number of whole blocks to each of several messages, in lockstep.
    ///
    /// # Panics
    ///
    /// Panics if the hashers differ in their algorithm, if one is not at a block boundary, or if the inputs are not
    /// equal numbers of whole blocks.
    pub fn update_all(messages: &mut [(&mut Self, &[u8])]) {
        let Some(algorithm) = messages.first().map(|(hasher, _)| hasher.algorithm) else { return };
        let mut left = messages;
        while !left.is_empty() {
            let kernel = Kernel::cheapest(algorithm, left.len());
            let (now, later) = left.split_at_mut(kernel.lane_count().min(left.len()));
            Self::update_with(kernel, now);
            left = later;
        }
    }

    /// Works like [`Hasher::update_all`] with the given kernel, for tests and benchmarks.
    ///
    /// # Panics
    ///
    /// As [`Hasher::update_all`]. Also panics unless the kernel has this algorithm and a lane for each message.
    pub fn update_with(kernel: Kernel, messages: &mut [(&mut Self, &[u8])]) {
        let (mut states, mut inputs) = ([State::default(); LANES_MAX], [&[][..]; LANES_MAX]);
        for (lane, (hasher, bytes)) in messages.iter().enumerate() {
            let (blocks, tail) = bytes.as_chunks();
            assert_eq!(hasher.algorithm, kernel.algorithm(), "the kernel computes the hasher's algorithm");
            assert!(hasher.partial_size() == 0 && tail.is_empty(), "lockstep needs whole blocks");
            (states[lane], inputs[lane]) = (hasher.state, blocks);
        }
        kernel.compress(&mut states[..messages.len()], &inputs[..messages.len()]);
        for ((hasher, bytes), state) in messages.iter_mut().zip(states) {
            hasher.state = state;
            hasher.size += bytes.len() as u64;
        }
    }

    /// Returns the digest of the bytes that were added: 16 bytes for MD5, and 32 for SHA-256.
    pub fn digest(mut self) -> Vec<u8> {
        let length = self.algorithm.encode_length(self.size);
        self.update(&[0x80]);
        self.update(&[0; BLOCK_SIZE][..(self.missing_size() + BLOCK_SIZE - length.len()) % BLOCK_SIZE]);
        self.update(&length);
        self.algorithm.encode_digest(&self.state)
    }

    fn partial_size(&self) -> usize {
        usize::try_from(self.size % BLOCK_SIZE as u64).expect("less than a block")
    }

    /// Appends bytes that fit into the current block, and compresses the block if they complete it.
    fn buffer(&mut self, bytes: &[u8]) {
        let (start, end) = (self.partial_size(), self.partial_size() + bytes.len());
        self.partial[start..end].copy_from_slice(bytes);
        self.size += bytes.len() as u64;
        if end == BLOCK_SIZE {
            self.compress(&[self.partial]);
        }
    }

    fn compress(&mut self, blocks: &[Block]) {
        if !blocks.is_empty() {
            Kernel::cheapest(self.algorithm, 1).compress(std::slice::from_mut(&mut self.state), &[blocks]);
        }
    }
}

#[cfg(test)]
mod tests {
    use md5::Md5;
    use proptest::prelude::*;
    use sha2::{Digest, Sha256};

    use super::*;

    const ALGORITHMS: [Algorithm; 2] = [Algorithm::Md5, Algorithm::Sha256];

    fn expected(algorithm: Algorithm, message: &[u8]) -> Vec<u8> {
        match algorithm {
            Algorithm::Md5 => Md5::digest(message).to_vec(),
            Algorithm::Sha256 => Sha256::digest(message).to_vec(),
        }
    }

    /// Returns pseudorandom bytes, which differ in every lane.
    fn message(lane: usize, size: usize) -> Vec<u8> {
        (0..size.div_ceil(16)).flat_map(|number| Md5::digest(format!("{lane} {number}"))).take(size).collect()
    }

    /// Hashes `count` messages of `size` bytes in lockstep, between a first block and a tail that are hashed alone.
    fn check(algorithm: Algorithm, count: usize, size: usize, update: impl Fn(&mut [(&mut Hasher, &[u8])])) {
        // The skipped bytes give each lane another alignment in memory.
        let buffers: Vec<_> = (0..count).map(|lane| message(lane, lane + BLOCK_SIZE + size + 5)).collect();
        let messages: Vec<_> = buffers.iter().enumerate().map(|(lane, buffer)| &buffer[lane..]).collect();
        let mut hashers = vec![Hasher::new(algorithm); count];
        hashers.iter_mut().zip(&messages).for_each(|(hasher, message)| hasher.update(&message[..BLOCK_SIZE]));
        update(&mut Vec::from_iter(hashers.iter_mut().zip(messages.iter().map(|it| &it[BLOCK_SIZE..][..size]))));
        for (mut hasher, message) in hashers.into_iter().zip(messages) {
            hasher.update(&message[BLOCK_SIZE + size..]);
            assert_eq!(hasher.digest(), expected(algorithm, message), "{algorithm:?}, {count} times {size} bytes");
        }
    }

    #[test]
    fn every_length_is_padded_correctly() {
        for (algorithm, size) in ALGORITHMS.into_iter().flat_map(|it| (0..=256).map(move |size| (it, size))) {
            let (mut hasher, message) = (Hasher::new(algorithm), message(0, size));
            hasher.update(&message);
            assert_eq!((hasher.size(), hasher.digest()), (size as u64, expected(algorithm, &message)));
        }
    }

    #[test]
    fn every_kernel_is_correct_for_every_number_of_lanes() {
        for kernel in ALGORITHMS.into_iter().flat_map(Kernel::available) {
            println!("{kernel:?}");
            for count in 1..=kernel.lane_count() {
                for block_count in [0, 1, 2, 7, 8, 9, 16, 23] {
                    check(kernel.algorithm(), count, block_count * BLOCK_SIZE, |all| Hasher::update_with(kernel, all));
                }
            }
        }
    }

    #[test]
    fn any_number_of_messages_is_hashed_in_lockstep() {
        for count in 0..=2 * LANES_MAX + 1 {
            ALGORITHMS.into_iter().for_each(|algorithm| check(algorithm, count, 640, Hasher::update_all));
        }
    }

    #[test]
    fn the_length_of_a_message_over_4_gib_is_encoded_whole() {
        assert_eq!(Algorithm::Md5.encode_length(5 << 30), [0, 0, 0, 0, 10, 0, 0, 0]);
        assert_eq!(Algorithm::Sha256.encode_length(5 << 30), [0, 0, 0, 10, 0, 0, 0, 0]);
    }

    #[test]
    #[should_panic(expected = "lockstep needs whole blocks")]
    fn lockstep_refuses_a_hasher_inside_a_block() {
        let mut hasher = Hasher::new(Algorithm::Md5);
        hasher.update(b"a");
        Hasher::update_all(&mut [(&mut hasher, &[0; BLOCK_SIZE])]);
    }

    proptest! {
        #[test]
        fn the_digest_does_not_depend_on_the_division_of_the_message(
            pieces in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..700), 0..8),
        ) {
            for algorithm in ALGORITHMS {
                let mut hasher = Hasher::new(algorithm);
                pieces.iter().for_each(|piece| hasher.update(piece));
                prop_assert_eq!(hasher.digest(), expected(algorithm, &pieces.concat()));
            }
        }
    }
}
