//! A partition with one kept measurement.

use super::*;

pub(super) struct Hub {
    pub(super) replica: Replica,
    pub(super) devices: [IdentityRecord; 2],
    pub(super) rules: AlarmRules,
}

impl Hub {
    pub(super) fn new(step: Duration) -> Self {
        let (mut replica, devices) = replica_with_devices();
        replica.now = day(5);
        let source = Source {
            path: "[*].v".to_owned(),
            sensor: "id".to_owned(),
            time: "ts".to_owned(),
            ..Source::default()
        };
        let measurement = Measurement {
            sources: vec![source],
            ..Measurement::default()
        };
        let mut rules = AlarmRules::default();
        rules.save_measurement("m", &measurement, day(0)).unwrap();
        rules
            .keep_measurement("m", (PERIOD, Some(step)), day(0))
            .unwrap();
        Self {
            replica,
            devices,
            rules,
        }
    }

    pub(super) fn kept(&self) -> (&Measurement, Keep) {
        let (_, measurement, keep) = self.rules.kept().next().unwrap();
        (measurement, keep)
    }

    pub(super) fn send(
        &mut self,
        device: usize,
        readings: impl IntoIterator<Item = (impl ToString, u64, f64)>,
    ) {
        let item = |(id, seconds, value): (_, _, f64)| json!({"id": ToString::to_string(&id), "ts": at(seconds).0, "v": value});
        let body = Value::from_iter(readings.into_iter().map(item)).to_string();
        assert_eq!(
            self.replica
                .append(&[one_shot(&self.devices[device], &body)])
                .exceptions,
            []
        );
    }

    pub(super) fn commit(&mut self, transaction: Transaction) {
        self.replica.execute(CommitEntries(transaction)).unwrap();
    }

    /// Runs a pass, which stops like a killed leader after this many writes.
    pub(super) fn pass(&mut self, writes: usize) {
        let reader = self.replica.reader();
        let (progress, _) = reader
            .summary_progress(self.kept(), &Gaps::default())
            .unwrap();
        self.commit(progress.save());
        let kept = vec![(self.kept().0.clone(), progress)];
        let mut pass = SummaryPass::new(&reader, kept, self.rules.compile_decoders().unwrap());
        while pass.step().unwrap() {}
        let (progress, batches) = (pass.progress(), pass.into_batches(PARTITIONS).unwrap());
        let mut left = writes;
        for (_, batch) in batches {
            for mut transaction in reader
                .merge_summaries(batch, self.rules.compile_decoders().unwrap())
                .unwrap()
            {
                transaction.writes.truncate(left);
                left -= transaction.writes.len();
                self.commit(transaction);
            }
        }
        if left > 0 {
            self.commit(progress);
        }
    }

    /// Summarizes the events, and deletes them.
    pub(super) fn expire(&mut self) {
        self.pass(usize::MAX);
        self.trim();
    }

    pub(super) fn trim(&mut self) {
        let before = self.replica.reader().bounds().next;
        self.replica.run(TrimEvents { before });
    }

    pub(super) fn sweep(&mut self, now: Option<Timestamp>) {
        let mut sweep = SummarySweep::new(&self.rules, now);
        while let Some(deletions) = sweep.step(&self.replica.reader()).unwrap() {
            self.commit(deletions);
        }
    }

    pub(super) fn count(&self, keyspace: Keyspace) -> u64 {
        self.replica
            .reader()
            .count_entries(&Key::new(keyspace, ""))
            .unwrap()
    }

    pub(super) fn try_report(
        &self,
        query: &ReadingQuery,
        is_kept: bool,
    ) -> Result<(Vec<Row>, Report), String> {
        let mut query = query.clone();
        query.measurement = self.kept().0.clone();
        query.measurement.keep.0.retain(|_| is_kept);
        let (hub, now) = (
            (PARTITIONS, Gaps::default(), Timestamp::NEVER),
            self.replica.now,
        );
        let mut run = ReportRun::new(
            &self.replica.reader(),
            hub,
            query.clone(),
            (self.rules.compile_decoders().unwrap(), now),
        )
        .unwrap();
        let report = std::iter::repeat_with(|| run.step().transpose())
            .flatten()
            .next()
            .unwrap();
        let report = report.map_err(|error| error.to_string())?;
        let rows = report.rows(&query, now).into_iter();
        let rows = rows.map(|it| {
            (
                it.time,
                it.group.to_vec(),
                Aggregate::ALL.map(|all| it.value(all)),
                it.is_complete,
            )
        });
        Ok((rows.collect(), report))
    }

    /// Returns one aggregate of each row, with `?` after an incomplete one.
    pub(super) fn show(&self, query: &ReadingQuery, aggregate: Aggregate) -> String {
        let (rows, _) = self.try_report(query, true).unwrap();
        let cell = |row: &Row| {
            format!(
                "{}{}",
                row.2[aggregate as usize].unwrap_or(f64::NAN),
                if row.3 { "" } else { "?" }
            )
        };
        Vec::from_iter(rows.iter().map(cell)).join(" ")
    }

    pub(super) fn caveats(&self, query: &ReadingQuery, kind: Caveat) -> u64 {
        self.try_report(query, true).unwrap().1.count(kind)
    }
}
