/** The post-mortem of a state directory, or of one run, fleet or host in it. */
import { storedName } from '../../../platform/host-address.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { localLedgers, storedRuns } from '../sources.ts';
import { verifyNamedLedger, findLedgerStores, verifyAllLedgers } from '../verify-all.ts';
import { buildPostmortem } from './build.ts';
import type { Period, Postmortem } from './types.ts';

/**
 * `subject` is the number of a run, the name of a fleet or flow, or the name of a ledger. Null
 * means every ledger.
 */
export async function localPostmortem(
  home: string,
  subject: string | null,
  period: Period,
): Promise<Outcome<Postmortem>> {
  const all = localLedgers(home);
  const sources = all.filter(({ name }) => subject === null || belongsToSubject(name, subject));
  if (all.length === 0) {
    return refuse({
      kind: 'missing',
      what: `${home} has no ledgers yet`,
      next: 'pass --home DIR for another state directory',
    });
  }
  if (sources.length === 0) {
    const names = all.map(({ name }) => name).join(', ');
    return refuse({
      kind: 'missing',
      what: `there is no run, fleet or ledger named ${subject}`,
      details: [`the ledgers are ${names}`],
      next: 'skein postmortem',
    });
  }
  const { places, runs } = storedRuns(home);
  if (subject === null) {
    const verified = verifyAllLedgers(places, runs, null);
    return verified.ok
      ? { ok: true, value: await buildPostmortem(sources, verified.value, period) }
      : verified;
  }
  const { stores } = findLedgerStores(places, runs);
  const ledgers = sources.flatMap(({ name }) =>
    stores.has(name) ? [verifyNamedLedger(places, name, stores.get(name)!)] : [],
  );
  return { ok: true, value: await buildPostmortem(sources, { ledgers, findings: [] }, period) };
}

/**
 * Whether a ledger belongs to the subject. A fleet has a flow of its name, and may have a shard and
 * a memory named `fleet-NAME`.
 */
function belongsToSubject(name: string, subject: string): boolean {
  const host = /^host\/[^/]+\/(.+)$/.exec(name)?.[1];
  const own = subject.replace(/^(?:fleet|flow)\//, '');
  return (
    name === storedName(subject) ||
    name === `run/${subject}` ||
    host === own ||
    host === `fleet-${own}`
  );
}
