//! A node that its operator stops.

use duty::Input;

use super::World;

impl World {
    /// Requests a graceful shutdown of the node, as its operator would, and runs until the node has stopped.
    pub fn stop(&mut self, node: usize) {
        self.step(node, Input::Leave);
        while self.nodes[node].engine.as_ref().is_some_and(|engine| !engine.may_stop()) {
            self.run_until(self.now.plus_ms(20));
            self.step(node, Input::Tick);
        }
        self.crash(node);
    }
}
