//! The named tasks of a running node.

use futures::future::select_all;
use tokio::task::JoinHandle;

/// Named tasks that must run for as long as the node does. If one exits, the node stops with an error that contains the task's name.
#[derive(Default)]
pub(super) struct Tasks(pub(super) Vec<(&'static str, JoinHandle<()>)>);

impl Tasks {
    /// Spawns a task. `name` is used as the subject of the error message if the task exits.
    pub(super) fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.0.push((name, tokio::spawn(task)));
    }

    /// Waits until a task ends, and returns its name.
    pub(super) async fn ended(&mut self) -> &'static str {
        let (_, position, _) = select_all(self.0.iter_mut().map(|(_, task)| task)).await;
        self.0[position].0
    }

    pub(super) fn abort(&self) {
        self.0.iter().for_each(|(_, task)| task.abort());
    }
}
