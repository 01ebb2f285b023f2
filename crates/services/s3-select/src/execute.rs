//! Runs a query: each row is filtered, then projected or aggregated.

use std::cell::Cell;

use crate::error::Result;
use crate::input::{self, Flow, Row, Scan};
use crate::memory::{Memory, RECORD_SIZE_MAX, VALUE_SIZE};
use crate::output::Output;
use crate::query::Query;
use crate::session::{Host, Session};
use crate::sql::{Accumulator, Projection, Scope, Statement};
use crate::value::Value;

/// The memory that every query reserves for its input and output buffers.
const BUFFERS_SIZE: usize = 4 * RECORD_SIZE_MAX;

struct Execution<'a> {
    session: &'a Session<'a>,
    statement: &'a Statement,
    accumulators: Vec<Accumulator>,
    output: Output<'a>,
    /// The number of records that `LIMIT` still allows.
    left: u64,
}

impl Query {
    /// Runs the query on the object of `host`, and sends all messages of the response. Blocks.
    ///
    /// # Errors
    ///
    /// Fails if the statement or the object is invalid, or if the host fails. The caller reports the error to the
    /// client.
    pub fn run(&self, host: &dyn Host, memory: &Memory) -> Result<()> {
        let session = &Session { host, memory: memory.share(), scanned: Cell::new(0), processed: Cell::new(0) };
        let _lease = session.memory.lease(BUFFERS_SIZE + self.expression.len() * VALUE_SIZE)?;
        let statement = &Statement::parse(&self.expression, &self.input)?;
        let accumulators = statement.aggregates.iter().map(|(aggregate, _)| Accumulator::new(*aggregate)).collect();
        let output = Output::new(session, self);
        let mut execution = Execution { session, statement, accumulators, output, left: statement.limit };
        if 0 < statement.limit {
            input::scan(Scan { session, query: self, statement }, &mut |row| execution.take(row))?;
            execution.write_totals()?;
        }
        execution.output.finish()
    }
}

impl Execution<'_> {
    fn take(&mut self, row: Row<'_>) -> Result<Flow> {
        self.output.keep_up()?;
        let scope = Scope { session: self.session, statement: self.statement, row, totals: &[] };
        if scope.evaluate(&self.statement.filter)?.truth()? != Some(true) {
            return Ok(Flow::Continue(()));
        }
        for (accumulator, (_, argument)) in self.accumulators.iter_mut().zip(&self.statement.aggregates) {
            accumulator.add(scope.evaluate(argument)?)?;
        }
        if self.accumulators.is_empty() {
            self.project(&scope)?;
            self.left -= 1;
        }
        Ok(if self.left == 0 { Flow::Break(()) } else { Flow::Continue(()) })
    }

    fn write_totals(&mut self) -> Result<()> {
        let totals = &self.accumulators.iter().map(Accumulator::total).collect::<Result<Vec<_>>>()?;
        let scope = Scope { session: self.session, statement: self.statement, row: Row::Value(&Value::Null), totals };
        if totals.is_empty() { Ok(()) } else { self.project(&scope) }
    }

    fn project(&mut self, scope: &Scope<'_>) -> Result<()> {
        let mut record = self.output.record();
        match &self.statement.projection {
            Projection::All(column) => {
                scope.row.each_field(&self.statement.columns[*column], |name, value| record.add(name, value))?;
            }
            Projection::Items(items) => {
                items.iter().try_for_each(|(name, item)| record.add(name, &scope.evaluate(item)?))?;
            }
        }
        record.end();
        Ok(())
    }
}
