/**
 * Answers the flow actor's query for the state of an unfinished message, as `describe` shows it.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { Item, View } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import type { Accounting } from '../limits/accounting.ts';
import type { MessageWait } from '../handlers/waits.ts';

/** The state of one message at one agent that has not finished it. */
export interface OpenPart {
  readonly agent: string;
  readonly type: string;
  /** Whether the agent can be called with this contract, and so returns a result for it. */
  readonly isOffered: boolean;
  readonly state: 'delayed' | 'queued' | 'running' | 'waiting';
  readonly waitsFor: readonly MessageWait[];
  /** The chosen id, attributes and stream position that callers can see. */
  readonly view?: View | undefined;
  /** The partition that handles it, if that is another one. */
  readonly remote?: number | undefined;
  /** Whether it is a retried dead letter whose handler has not started again. */
  readonly isResuming: boolean;
  readonly user?: string | undefined;
}

export function openParts(work: Lifecycle, accounting: Accounting, id: string): OpenPart[] {
  return work.items.forMessage(id).map((item) => {
    const { agent, type, view, remote, delayed, running, wait, awaitsCallees, user } = item.record;
    const isWaiting = wait === 'suspended' || wait === 'approval';
    const state =
      delayed !== undefined ? 'delayed' : running ? 'running' : isWaiting ? 'waiting' : 'queued';
    return {
      agent,
      type,
      isOffered: work.offers(agent, type),
      state,
      waitsFor: accounting.describeWaits(
        item,
        describeWaits(work, item),
        state === 'queued' && remote === undefined,
      ),
      view: view && { ...view },
      remote,
      user,
      isResuming: awaitsCallees === true,
    };
  });
}

/**
 * Lists everything that an item (a message at one agent) waits for. Subtracting `clockOffset`
 * converts host time to wall-clock time.
 */
function describeWaits(work: Lifecycle, item: Item): MessageWait[] {
  const { waits, calls } = work;
  const { delayed, from, permit, wait, running, remote } = item.record;
  const isReady = delayed === undefined && wait === undefined && remote === undefined && !running;
  const unnamedWait = (kind: MessageWait['kind'], until: Millis | null = null): MessageWait => ({
    kind,
    name: '',
    until,
  });
  const called = new Set(calls.openCallees(item.key).map(({ record }) => record.type));
  return [
    ...(delayed === undefined ? [] : [unnamedWait('delay', from - waits.clockOffset)]),
    ...(isReady && work.queueFor(item).isHalted ? [unnamedWait('halt')] : []),
    ...(permit === 'asked' ? [unnamedWait('limit')] : []),
    ...(wait === 'approval' ? [unnamedWait('approval')] : []),
    ...(wait === undefined && !running && item.recentFailures > 0
      ? [unnamedWait('retry', from - waits.clockOffset)]
      : []),
    ...waits.describeWaits(item),
    ...[...called].map((name) => ({ ...unnamedWait('call'), name })),
  ];
}
