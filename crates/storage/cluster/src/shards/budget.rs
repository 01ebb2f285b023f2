//! A retry budget of one retry per ten successful calls, so that retries cannot double the load on a failing node.

/// The tokens that a retry costs in the retry budget. Each successful call earns one token.
const PRICE: u32 = 10;

/// Maximum number of tokens in a node's retry budget, enough for a burst of retries after the node restarts.
const TOKENS_MAX: u32 = 32 * PRICE;

/// A token bucket for the retries of calls to one node.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    tokens: u32,
}

impl Default for RetryBudget {
    fn default() -> Self {
        Self { tokens: TOKENS_MAX }
    }
}

impl RetryBudget {
    /// Adds a token to the retry budget for a successful call.
    pub(crate) fn earn(&mut self) {
        self.tokens = (self.tokens + 1).min(TOKENS_MAX);
    }

    /// Spends the tokens for one retry. Returns false if there are too few.
    pub(crate) fn spend(&mut self) -> bool {
        match self.tokens.checked_sub(PRICE) {
            Some(left) => {
                self.tokens = left;
                true
            }
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_call_in_ten_may_be_repeated_after_the_savings() {
        let mut budget = RetryBudget::default();
        assert_eq!((0..100).filter(|_| budget.spend()).count(), 32);
        for _ in 0..100 {
            budget.earn();
        }
        assert_eq!((0..100).filter(|_| budget.spend()).count(), 10);
    }
}
