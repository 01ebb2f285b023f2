//! The portable kernel, with one table lookup per byte. It is the reference for all other kernels.

use std::ops::Range;

use reed_solomon_erasure::galois_8::mul_slice_xor;

use crate::matrix::Matrix;

/// See [`super::Multiply`].
pub(super) fn multiply(matrix: &Matrix, inputs: &[&[u8]], outputs: &mut [&mut [u8]], range: Range<usize>) {
    for (row, output) in outputs.iter_mut().enumerate() {
        let output = &mut output[range.clone()];
        output.fill(0);
        for (&factor, input) in matrix.row(row).iter().zip(inputs) {
            mul_slice_xor(factor, &input[range.clone()], output);
        }
    }
}
