/** What needs a person's attention about hosts, nodes and partitions, for `skein status` and the inbox. */
import type { HaltRow, HostHealth, StoredHost } from '../../platform/index.ts';
import { endOf, haltWords } from './summary.ts';

export interface Attention {
  readonly kind:
    | 'halt'
    | 'approval'
    | 'dead-letters'
    | 'budget'
    | 'breaker'
    | 'alert'
    | 'failed'
    | 'unresponsive'
    | 'interrupted'
    | 'node'
    | 'partition'
    | 'unreadable';
  /** The halt id, or the name of the host; empty for a store whose host is unknown. */
  readonly subject: string;
  readonly what: string;
  /** The command or step that deals with it; may be empty. */
  readonly next: string;
}

export type HostState = 'running' | 'stopped' | 'interrupted' | 'failed' | 'unresponsive';

export function stateOfHost({ pid, wasKilled }: StoredHost, health: HostHealth | null): HostState {
  if (pid === null) return wasKilled ? 'interrupted' : 'stopped';
  return health === null ? 'unresponsive' : health.failure === null ? 'running' : 'failed';
}

/** About its state, without its alerts. */
export function attentionOfHost(host: StoredHost, health: HostHealth | null): Attention[] {
  const [kind, subject] = [stateOfHost(host, health), host.label];
  if (kind === 'failed') return [{ kind, subject, what: health!.failure!, next: 'remove the cause, then restart its program' }];
  if (kind === 'unresponsive')
    return [{ kind, subject, what: `process ${host.pid} does not answer`, next: 'restart its program if this lasts' }];
  if (kind !== 'interrupted') return [];
  return [{ kind, subject, what: 'its process ended without closing it', next: 'start its program again; it resumes' }];
}

export interface NodeHealth {
  readonly answered: boolean;
  /** Why it did not answer, or why it is not ready or is degraded. */
  readonly problems: readonly string[];
  /** Those that hold in its home only. */
  readonly localHalts: readonly HaltRow[];
}

/** From a node's answer to the command `health`. */
export function healthOfNode(answer: { readonly ok: boolean; readonly [field: string]: unknown }): NodeHealth {
  return answer.ok
    ? { answered: true, problems: answer['reasons'] as string[], localHalts: answer['halts'] as HaltRow[] }
    : { answered: false, problems: [String(answer['detail'])], localHalts: [] };
}

export function attentionOfNode(node: NodeHealth & { readonly name: string; readonly state: string }): Attention[] {
  const { name, state, answered, problems, localHalts } = node;
  const one = (kind: Attention['kind'], what: string, next = ''): Attention => ({ kind, subject: `node ${name}`, what, next });
  if (!answered) return [one('unresponsive', `${state === 'dead' ? 'is dead' : 'did not answer'}: ${problems[0]}`)];
  return [
    // Halts and budgets have their own entries.
    ...problems.filter((problem) => !/^\S+ is [A-Z]+$|^budget-exhausted:/.test(problem)).map((problem) => one('node', problem)),
    ...localHalts.map((halt) =>
      one('node', `only there, ${haltWords(halt)}`, endOf(halt) && `${endOf(halt)} --local, in the home of that node`),
    ),
  ];
}

export function attentionOfPartitions(fleet: string, liveNodes: number, unheld: readonly string[]): Attention[] {
  if (liveNodes === 0) return [{ kind: 'partition', subject: fleet, what: 'no node is running', next: 'skein up' }];
  return unheld.length === 0 ? [] : [{ kind: 'partition', subject: fleet, what: `no node holds ${unheld.join(', ')}`, next: '' }];
}
