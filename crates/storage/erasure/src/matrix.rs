//! Coding matrices over GF(2^8).

use reed_solomon_erasure::galois_8::ReedSolomon;

use crate::Geometry;

/// A matrix, row by row. In `outputs = matrix · inputs` a row belongs to an output and a column to an input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Matrix {
    column_count: usize,
    cells: Vec<u8>,
}

impl Matrix {
    /// Builds the matrix with `cell(row, column)` in each place.
    #[cfg(test)]
    pub(crate) fn from_fn(row_count: usize, column_count: usize, cell: impl Fn(usize, usize) -> u8) -> Self {
        let cells =
            (0..row_count * column_count).map(|place| cell(place / column_count, place % column_count)).collect();
        Self { column_count, cells }
    }

    /// Returns the matrix that computes all shards of a stripe from `data_count` distinct shards, `sources`.
    ///
    /// `reed-solomon-erasure` keeps its matrices private. The code is linear, so a stripe whose sources are the unit
    /// vectors consists of the rows of this matrix.
    pub(crate) fn from_sources(geometry: Geometry, sources: impl IntoIterator<Item = usize>) -> Self {
        let column_count = geometry.data_count();
        let mut rows = vec![None; geometry.shard_count()];
        for (column, source) in sources.into_iter().enumerate() {
            rows[source] = Some((0..column_count).map(|other| u8::from(other == column)).collect::<Vec<u8>>());
        }
        // The library refuses a code without parity, in which every shard is a source.
        if 0 < geometry.parity_count() {
            let code = ReedSolomon::new(column_count, geometry.parity_count()).expect("a geometry fits the field");
            code.reconstruct(&mut rows).expect("data_count shards determine a stripe");
        }
        let cells = rows.into_iter().flat_map(|row| row.expect("each shard is a source or reconstructed")).collect();
        Self { column_count, cells }
    }

    pub(crate) fn row_count(&self) -> usize {
        self.cells.len() / self.column_count
    }

    pub(crate) fn column_count(&self) -> usize {
        self.column_count
    }

    pub(crate) fn row(&self, row: usize) -> &[u8] {
        &self.cells[row * self.column_count..][..self.column_count]
    }

    /// Returns the matrix that consists of the given rows, in the given order.
    pub(crate) fn select_rows(&self, rows: impl IntoIterator<Item = usize>) -> Self {
        let cells = rows.into_iter().flat_map(|row| self.row(row)).copied().collect();
        Self { column_count: self.column_count, cells }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::tests::multiply;

    /// Stored parity must stay valid, whatever a later version of the library computes. Shard `x` is the value at `x`
    /// of the polynomial whose values at 0, 1, 2, ... are the data shards, so each cell is a Lagrange coefficient.
    #[test]
    fn the_generator_is_that_of_the_stored_format() {
        for (data, parity) in [(1, 0), (3, 0), (1, 255), (3, 2), (4, 2), (8, 4), (17, 3), (40, 9)] {
            let geometry = Geometry::new(data, parity).unwrap();
            let coefficient = |row: usize, column: usize| {
                let [x, own] = [row, column].map(|index| u8::try_from(index).unwrap());
                let others = (0..data).filter(|other| *other != own);
                let product = |at: u8| others.clone().map(|other| at ^ other).fold(1, multiply);
                (0..=255).find(|quotient| multiply(*quotient, product(own)) == product(x)).unwrap()
            };
            let expected = Matrix::from_fn(geometry.shard_count(), geometry.data_count(), coefficient);
            assert_eq!(Matrix::from_sources(geometry, 0..geometry.data_count()), expected, "{geometry}");
        }
    }
}
