//! The orderly shutdown of a prober. The prober undoes its faults, verifies that they are undone,
//! and reports this to the coordinators. It sends its last results, or writes them to its disk.

use std::time::Duration;

use tokio::time::Instant;

use super::{Driver, Error, Inbox};

/// How long a stopping prober may take to end its faults and to report how they ended. Service
/// managers wait for 10 s or more before they kill a process.
const FAREWELL: Duration = Duration::from_secs(3);
/// How long the prober waits for active runs after it has ended its faults.
const RUNS_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a stopping prober waits until the coordinators acknowledge its last rows.
const ROWS_WAIT_MAX: Duration = Duration::from_secs(2);

impl Driver {
    /// Ends all faults and reports how they ended, because the results of game days depend on these
    /// reports. A report that is not confirmed in time stays on disk, and is sent after the next
    /// start.
    pub(super) async fn end_faults(&mut self, inbox: &mut Inbox) -> Result<(), Error> {
        self.stopping = true;
        let now = self.now();
        self.session.faults.end_all("the prober is stopping", now);
        let until = Instant::now() + FAREWELL;
        while self.session.faults.is_busy() && Instant::now() < until {
            self.session.save_faults();
            let now = self.now();
            self.disk_wait = self.disk.write(&mut self.session, now);
            self.fault_orders.execute(&self.engine, self.session.fault_actions(now)).await;
            self.send();
            if let Ok(heard) = tokio::time::timeout_at(until, self.wait(inbox)).await {
                heard?;
            }
        }
        Ok(())
    }

    /// Sends the rows in the spool. The disk of a pod ends with the pod, so a later start may never
    /// send them.
    async fn deliver_rows(&mut self, inbox: &mut Inbox) -> Result<(), Error> {
        let until = Instant::now() + ROWS_WAIT_MAX;
        while self.welcomed && self.session.spooled().0 > 0 && Instant::now() < until {
            let now = self.now();
            self.disk_wait = self.disk.write(&mut self.session, now);
            self.send();
            if let Ok(heard) = tokio::time::timeout_at(until, self.wait(inbox)).await {
                heard?;
            }
        }
        Ok(())
    }

    /// Handles the events that the fault engine has sent so far.
    pub(super) fn take_fault_events(&mut self, inbox: &mut Inbox) {
        while let Ok(event) = inbox.fault_events.try_recv() {
            self.on_fault(event);
        }
    }

    /// Completes the prober's shutdown. Waits briefly for active runs to end, and stops the fault
    /// engine. Then saves the remaining rows and fault reports on disk.
    pub(super) async fn finish(mut self, mut inbox: Inbox) -> Result<(), Error> {
        if self.session.faults.is_busy() {
            self.engine.shutdown().await;
        }
        // Limit the wait, because the time-outs of runs can be long. Runs may use a fault proxy of
        // this prober, so the engine stops the proxies only afterwards.
        let _ = tokio::time::timeout(RUNS_WAIT_MAX, self.runs.wait()).await;
        self.engine.shutdown().await;
        self.take_fault_events(&mut inbox);
        let now = self.now();
        for done in self.runs.take_outcomes() {
            self.session.on_run_done(done.assignment, done.n, done.run, now);
        }
        self.session.close_everything(now);
        self.deliver_rows(&mut inbox).await?;
        self.session.stop(now);
        if let Err(error) = self.disk.write_all(&mut self.session).await {
            // If the store's file is damaged, replace it and write everything again.
            self.on_written(Err(error))?;
            self.disk.write_all(&mut self.session).await?;
        }
        self.context.otel.shutdown().await;
        Ok(())
    }
}
