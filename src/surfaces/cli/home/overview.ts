/** Everything in a state directory besides its runs: fleets and flows, shards, memories, other hosts, and what needs attention. */
import { type FlowReading, readFlows } from '../../../features/flow/inspect.ts';
import { listMemories, type StoredMemory } from '../../../features/memory/stored.ts';
import { deadLettersOf } from '../../../platform/dead-letters.ts';
import { healthOf, type StoredHost } from '../../../platform/home-hosts.ts';
import { type Attention, attentionOfHost, type HostState, stateOfHost } from '../../shared/attention.ts';
import { iso } from '../../shared/summary.ts';
import { plural } from '../../shared/terminal.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { findHost } from './host-names.ts';

export interface HostRow {
  readonly name: string;
  readonly state: HostState;
  readonly pid: number | null;
  readonly asOf: string;
  /** Null if they cannot be read, as for an encrypted host. */
  readonly deadLetters: number | null;
}

export interface Overview {
  readonly flows: readonly FlowReading[];
  readonly memories: readonly StoredMemory[];
  /** Every host, including those of the flows, shards and memories. */
  readonly hosts: readonly HostRow[];
  readonly attention: readonly Attention[];
}

export async function overviewOf(home: string, hosts: readonly StoredHost[], unreadable: readonly string[]): Promise<Overview> {
  const inspected = await Promise.all(hosts.map(inspect));
  const labels = new Set(hosts.map(({ label }) => label));
  const read = readFlows(home);
  const flows = read.flows.filter(({ name }) => findHost(hosts, `flow/${name}`) !== null);
  return {
    flows,
    memories: listMemories(home).filter(({ ledger }) => labels.has(ledger)),
    hosts: inspected.map(({ row }) => row),
    attention: [
      ...flows.flatMap(attentionOfFlow),
      ...inspected.flatMap(({ attention }) => attention),
      ...[...new Set([...unreadable, ...read.unreadable])].map((what): Attention => ({
        kind: 'unreadable',
        subject: '',
        what,
        next: 'skein verify --all',
      })),
    ],
  };
}

async function inspect(host: StoredHost): Promise<{ readonly row: HostRow; readonly attention: readonly Attention[] }> {
  const { label: name, pid } = host;
  const health = await healthOf(host);
  const deadLetters = countLetters(host);
  const state = stateOfHost(host, health);
  const attention = attentionOfHost(host, health);
  const add = (kind: Attention['kind'], what: string, next: string): void =>
    void attention.push({ kind, subject: name, what, next });
  if (deadLetters !== null && deadLetters > 0)
    add('dead-letters', plural(deadLetters, 'dead letter'), `skein dlq --run ${shellWord(name)}`);
  // An exhausted budget has its own entry.
  for (const { rule, detail, runbook } of health?.alerts ?? [])
    if (rule !== 'budget-exhausted') add('alert', `${rule}: ${detail}`, runbook);
  return { row: { name, state, pid, asOf: iso(host.asOf), deadLetters }, attention };
}

function countLetters({ store }: StoredHost): number | null {
  try {
    return deadLettersOf(store).length;
  } catch (error) {
    if ((error as Error).name !== 'StoreError') throw error;
    return null;
  }
}

export function attentionOfFlow({ name, status }: FlowReading): readonly Attention[] {
  const subject = `host/flow/${name}`;
  const approvals = status.agents.flatMap(({ name: agent, awaitingApproval: count }): Attention[] =>
    count > 0
      ? [{ kind: 'approval', subject, what: `${plural(count, 'message')} of ${agent} awaiting approval`, next: 'skein review' }]
      : [],
  );
  const budgets = [{ name: 'every agent', budget: status.budget }, ...status.agents].flatMap(
    ({ name: who, budget }): Attention[] => {
      if (budget?.exhausted !== true) return [];
      const until = budget.resumesAt === null ? '' : ` until ${iso(budget.resumesAt)}`;
      const next = `${until === '' ? '' : 'wait, or '}raise the budget and restart the fleet`;
      return [{ kind: 'budget', subject, what: `${who} is paused: budget exhausted${until}`, next }];
    },
  );
  const stalls = status.agents.flatMap(({ name: agent, breaker, waiting, awaitingBudget = 0, budget }): Attention[] => {
    const found: Attention[] = [];
    if (breaker !== undefined && waiting > 0) {
      const what = `the circuit breaker of ${agent} is open since ${iso(breaker.since)}, with ${plural(waiting, 'message')} waiting: ${breaker.error}`;
      found.push({ kind: 'breaker', subject, what, next: 'fix the cause; the first success closes it' });
    }
    // Steps that wait for running ones to release their reservations need nobody.
    const isStuck = [budget, status.budget].every((one) => one?.exhausted !== true && one?.reserved === undefined);
    if (awaitingBudget > 0 && isStuck) {
      const what = `${plural(awaitingBudget, 'message')} of ${agent} would reserve more than the budget has left`;
      found.push({ kind: 'budget', subject, what, next: 'raise the budget and restart the fleet' });
    }
    return found;
  });
  return [...approvals, ...budgets, ...stalls];
}
