/** Describes the open items of one message. */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Item } from './items.ts';
import type { View } from './views.ts';
import type { Workload } from './workload.ts';

/** Something that a message waits for. */
export interface MessageWait {
  /** `retry`: the next attempt of the handler or of a step. `limit`: its turn under the agent's `perKey` limits. */
  readonly kind: 'delay' | 'sleep' | 'signal' | 'call' | 'approval' | 'retry' | 'budget' | 'limit';
  /** The signal, the step or the called contract; otherwise empty. */
  readonly name: string;
  /** When the wait ends at the latest, in milliseconds since the epoch; null if it has no deadline. */
  readonly until: Millis | null;
}

export interface OpenPart {
  readonly agent: string;
  readonly type: string;
  readonly isOffered: boolean;
  readonly state: 'delayed' | 'queued' | 'running' | 'waiting';
  readonly waitsFor: readonly MessageWait[];
  readonly view?: View | undefined;
  /** The partition that handles it, if that is another one. */
  readonly remote?: number | undefined;
  /** A retried dead letter whose handler has not started again. */
  readonly isResuming: boolean;
}

export function openParts(work: Workload, id: string): OpenPart[] {
  return work.items.ofMessage(id).map((item) => {
    const { agent, type, view, remote, delayed, running, wait, awaitsCallees } = item.record;
    const isWaiting = wait === 'suspended' || wait === 'approval';
    return {
      agent,
      type,
      isOffered: work.offers(agent, type),
      state: delayed !== undefined ? 'delayed' : running ? 'running' : isWaiting ? 'waiting' : 'queued',
      waitsFor: waitsOf(work, item),
      view: view && { ...view },
      remote,
      isResuming: awaitsCallees === true,
    };
  });
}

function waitsOf({ waits, calls }: Workload, item: Item): MessageWait[] {
  const { delayed, from, permit, wait, running } = item.record;
  const own = (kind: MessageWait['kind'], until: Millis | null = null): MessageWait => ({ kind, name: '', until });
  const called = new Set(calls.openCallees(item.key).map(({ record }) => record.type));
  return [
    ...(delayed === undefined ? [] : [own('delay', from - waits.clockOffset)]),
    ...(permit === 'asked' ? [own('limit')] : []),
    ...(wait === 'approval' ? [own('approval')] : []),
    ...(wait === undefined && !running && item.recentFailures > 0 ? [own('retry', from - waits.clockOffset)] : []),
    ...waits.of(item),
    ...[...called].map((name) => ({ ...own('call'), name })),
  ];
}
