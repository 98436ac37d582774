//! One step of an engine, with the checks around it.

use duty::{Input, Output};

use super::{Event, Node, World, endpoints};
use crate::checker::Invariant;

impl World {
    /// Steps an engine and carries out its outputs. Its own consensus messages return at once.
    pub(super) fn step(&mut self, node: usize, input: Input) {
        let Node { suspended_until, restarts, .. } = self.nodes[node];
        if self.now < suspended_until {
            return self.schedule(suspended_until, Event::Input { node, restarts, input: Box::new(input) });
        }
        if self.ignores(node, &input) {
            return;
        }
        let mut input = Some(input);
        let mut outputs = std::mem::take(&mut self.outputs);
        while let Some(next) = input.take() {
            self.blocks.note_envelopes(&next);
            self.trace_claim(node, &next);
            let it = &mut self.nodes[node];
            let Some(engine) = it.engine.as_mut() else { return };
            self.log.input(self.now, node, &next);
            if it.program.is_none() {
                self.reached.input(&next);
            }
            it.stepped_at = it.clock.local(self.now);
            if let Some(observer) = &mut self.observer {
                observer.before_step(node, engine, &next, it.stepped_at);
            }
            engine.step(it.stepped_at, next, &mut outputs);
            if let Some(observer) = &mut self.observer {
                observer.after_step(node, engine, &outputs, it.stepped_at);
            }
            let stale = engine.stale_note().unwrap_or_default();
            self.checks.ensure(stale.is_empty(), Invariant::NotesAreCurrent, || {
                format!("node {node} is wrong about {stale}")
            });
            if self.settings.recomputes_times {
                engine.forget_cached_times();
            }
            for output in outputs.drain(..) {
                if !self.survives_until(node, &output) {
                    return self.crash(node);
                }
                self.carry_out(node, output);
            }
            input = self.nodes[node]
                .own
                .pop_front()
                .map(|message| Input::Consensus { from: self.peer(node), message });
        }
        self.outputs = outputs;
        self.plan_to_wake(node);
    }

    /// Logs and checks an output. False if the node crashes before it is carried out.
    fn survives_until(&mut self, node: usize, output: &Output) -> bool {
        self.log.output(self.now, node, output);
        if self.is_honest(node) {
            self.reached.output(output);
            if let Output::SendPartials { set, .. } = output {
                self.check_preferences(node, set);
            }
        }
        self.checks.check_lifetime(node, output, self.nodes[node].stepped_at, &self.spec);
        match &mut self.nodes[node].crashes_after {
            _ if endpoints::is_of_watch(output) => true,
            Some(0) => false,
            Some(outputs) => {
                *outputs -= 1;
                true
            }
            None => true,
        }
    }
}
