//! A node that its operator stops.

use duty::Input;

use super::World;

impl World {
    /// Tells the node to stop, as its operator does, and runs until it has.
    pub fn stop(&mut self, node: usize) {
        self.step(node, Input::Leave);
        while self.nodes[node].engine.as_ref().is_some_and(|engine| !engine.may_stop()) {
            self.run_until(self.now.plus_ms(20));
            self.step(node, Input::Tick);
        }
        self.crash(node);
    }
}
