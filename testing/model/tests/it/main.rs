//! Explores the model, checks that it finds mistakes, and compares the real core with it.

mod exploration;
mod liar;
mod mistakes;
mod pair;
mod paths;
mod replay;
mod start;
mod walks;
