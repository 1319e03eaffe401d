/**
 * Compares what callers were told with what members did and what was stored. It shares no code with
 * the protocol.
 */

/** `quorums`: each operation's quorum, by id. Returns the violations. */
export function violationsIn(world, quorums) {
  const found = [];
  const results = Map.groupBy(
    world.told.filter((told) => told.type === 'result').map((told) => told.result),
    (result) => result.id,
  );
  for (const [id, quorum] of quorums) {
    const report = (text) => found.push(`${id}: ${text}`);
    const stored = world.records.get(id) ?? {};
    const truth = world.truth.get(id);
    const calls = world.calls.filter((call) => call.id === id);
    const byMember = Map.groupBy(calls, ({ node, name }) => `${name}@${node}`);
    const commits = calls.filter(({ call }) => call === 'commit');
    for (const own of byMember.values()) {
      const member = `${own[0].name}@${own[0].node}`;
      const count = (name) => own.filter(({ call }) => call === name).length;
      const commit = own.find(({ call }) => call === 'commit');
      if (count('prepare') > 1) report(`${member} prepared twice`);
      if (count('commit') + count('abort') > 1) report(`${member} ended twice`);
      if (count('commit') + count('abort') === 0 && own[0].host.isAlive) {
        report(`${member} neither committed nor aborted`);
      }
      if (commit === undefined) continue;
      if (!own.some(({ call, at }) => call === 'prepared' && at <= commit.at)) {
        report(`${member} committed unprepared`);
      }
      if (stored.decision?.decision !== 'commit' || truth.decidedAt > commit.at) {
        report(`${member} committed without a stored decision`);
      }
    }
    for (const result of results.get(id) ?? []) {
      const { counts, members } = result;
      if (JSON.stringify(result) !== JSON.stringify(results.get(id)[0])) {
        report('two callers got different results');
      }
      if (result.decision !== stored.decision?.decision) {
        report('the result is not the stored decision');
      }
      const ready = calls.filter(
        ({ call, at }) => call === 'prepared' && at <= truth.decidedAt,
      ).length;
      if (result.decision === 'commit' && ready < quorum * counts.invited) {
        report('commit without a quorum');
      }
      if (
        counts.committed + counts.aborted + counts.missed + counts.failed + counts.unknown !==
        counts.invited
      ) {
        report('the counts do not add up');
      }
      if (byMember.size > counts.invited) report('more members took part than were invited');
      if (counts.prepared > calls.filter(({ call }) => call === 'prepared').length) {
        report('too many count as prepared');
      }
      if (
        counts.committed > commits.length ||
        commits.length > counts.committed + counts.failed + counts.unknown
      ) {
        report(`${commits.length} members committed, which the counts deny`);
      }
      for (const outcome of ['committed', 'aborted', 'missed', 'failed']) {
        if (members.filter((member) => member.outcome === outcome).length !== counts[outcome]) {
          report(`${outcome} is miscounted`);
        }
      }
      let provenInside = 0;
      for (const { name, node, outcome, lateMs, clockBoundMs } of members) {
        const own = byMember.get(`${name}@${node}`) ?? [];
        const commit = own.find(({ call }) => call === 'commit');
        if (outcome === 'failed' && !own.some(({ call }) => call === 'threw')) {
          report(`${name} did not fail`);
        }
        if (outcome === 'unknown' || outcome === 'failed') continue;
        if ((outcome === 'committed') !== (commit !== undefined)) {
          report(`${name} is falsely reported as ${outcome}`);
        }
        if (commit === undefined) continue;
        const trulyLateMs = truth.clockAt(commit.at) - result.at;
        if (Math.abs(trulyLateMs - lateMs) > clockBoundMs) {
          report(`${name} was ${trulyLateMs} ms late, not ${lateMs} ± ${clockBoundMs}`);
        }
        if (Math.abs(trulyLateMs) <= result.windowMs) provenInside += 1;
      }
      if (counts.inWindow - counts.uncertain > provenInside) {
        report('too many count as certainly inside the window');
      }
    }
  }
  return found;
}
