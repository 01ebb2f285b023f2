//! [`Table`]: text tables with aligned columns and a header row.

use tabled::builder::Builder;
use tabled::settings::object::Columns;
use tabled::settings::{Alignment, Padding, Style};

use super::Tone;

/// Spaces between two columns.
const GAP: usize = 2;

/// A column with its heading and alignment.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Column {
    /// Left-aligned, for text.
    Left(&'static str),
    /// Right-aligned, for numbers.
    Right(&'static str),
}

impl Column {
    fn name(self) -> &'static str {
        match self {
            Self::Left(name) | Self::Right(name) => name,
        }
    }
}

/// A table with a header row. Cells are never truncated or wrapped, so that names can be copied. Put long columns last.
pub(crate) struct Table {
    indent: &'static str,
    columns: Vec<Column>,
    rows: Vec<Vec<(String, Tone)>>,
}

impl Table {
    pub(crate) fn new(columns: impl Into<Vec<Column>>) -> Self {
        Self { indent: "", columns: columns.into(), rows: Vec::new() }
    }

    /// Sets the prefix of each line.
    pub(crate) fn indented(self, indent: &'static str) -> Self {
        Self { indent, ..self }
    }

    /// Adds a row with a cell for each column.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = (String, Tone)>) {
        let row: Vec<_> = cells.into_iter().collect();
        assert_eq!(row.len(), self.columns.len(), "a row must have one cell for each column");
        self.rows.push(row);
    }

    /// Renders the table, with a newline after each line. Empty columns are omitted, and a table without rows is empty.
    pub(crate) fn text(&self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let is_told = |column: usize| self.rows.iter().any(|row| !row[column].0.is_empty());
        let told: Vec<usize> = (0..self.columns.len()).filter(|column| is_told(*column)).collect();
        let title: Vec<_> = self.columns.iter().map(|column| (column.name().to_owned(), Tone::Title)).collect();
        let mut builder = Builder::new();
        for row in std::iter::once(&title).chain(&self.rows) {
            builder.push_record(told.iter().map(|column| &row[*column]).map(|(text, tone)| tone.paint(text)));
        }
        let mut table = builder.build();
        table.with(Style::empty()).with(Padding::new(0, GAP, 0, 0));
        for (place, column) in told.iter().enumerate() {
            if let Column::Right(_) = self.columns[*column] {
                table.modify(Columns::one(place), Alignment::right());
            }
        }
        table.to_string().lines().map(|line| format!("{}{}\n", self.indent, line.trim_end())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_silent_ones_left_out() {
        let mut table =
            Table::new([Column::Left("NAME"), Column::Right("SIZE"), Column::Left("RACK"), Column::Left("PATH")]);
        assert_eq!(table.text(), "");
        let cells = |texts: [&str; 4]| texts.map(|text| (text.to_owned(), Tone::Plain));
        table.row(cells(["日本", "5", "", "/a"]));
        table.row(cells(["photos", "1000", "", "/b"]));
        let text = anstream::adapter::strip_str(&table.text()).to_string();
        assert_eq!(text, "NAME    SIZE  PATH\n日本       5  /a\nphotos  1000  /b\n");
    }
}
