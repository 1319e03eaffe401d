/** Answers the flow actor's query for the state of an unfinished message, as `describe` shows it. */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Item, View } from './items.ts';
import type { Lifecycle } from './lifecycle.ts';
import type { MessageWait } from './waits.ts';

/** The state of one message at one agent that has not finished it. */
export interface OpenPart {
  readonly agent: string;
  readonly type: string;
  readonly isOffered: boolean;
  readonly state: 'delayed' | 'queued' | 'running' | 'waiting';
  readonly waitsFor: readonly MessageWait[];
  readonly view?: View | undefined;
  /** The partition that handles it, if that is another one. */
  readonly remote?: number | undefined;
  /** Whether it is a retried dead letter whose handler has not started again. */
  readonly isResuming: boolean;
}

export function openParts(work: Lifecycle, id: string): OpenPart[] {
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

function waitsOf({ waits, calls }: Lifecycle, item: Item): MessageWait[] {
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
