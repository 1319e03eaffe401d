/**
 * Finds the work of a flow that makes no progress, although it waits for no timer, signal, person,
 * budget or limit.
 */
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import type { AgentQueue } from '../limits/agent-queue.ts';

export interface Stall {
  readonly agent: string;
  /**
   * The longest time between the first and the latest failure of a message that is still being
   * retried.
   */
  readonly failingMs: number;
  /**
   * Whether it leaves ready messages unstarted, or a step cannot be retried because its earlier
   * attempt still runs.
   */
  readonly isBlocked: boolean;
}

/** `mayStart` is false while something outside its queue keeps an agent from starting handlers. */
export function findStalls(work: Lifecycle, mayStart: (queue: AgentQueue) => boolean): Stall[] {
  const failing = new Map<string, number>();
  for (const item of work.items.all()) {
    if (item.failing === undefined || !isRetrying(work, item)) continue;
    const { agent } = item.record;
    failing.set(agent, Math.max(failing.get(agent) ?? 0, item.failing.latest - item.failing.first));
  }

  return [...work.lines].flatMap(([agent, queue]) => {
    const failingMs = failing.get(agent) ?? 0;
    const isBlocked = queue.overrun > 0 || (queue.isIdleWithWork && mayStart(queue));
    return !queue.isHalted && (isBlocked || failingMs > 0) ? [{ agent, failingMs, isBlocked }] : [];
  });
}

/** A handler may have caught the failure of its step, and now wait for something else. */
function isRetrying({ waits }: Lifecycle, item: Item): boolean {
  const { wait } = item.record;
  return wait === 'suspended'
    ? waits.describeWaits(item).some(({ kind }) => kind === 'retry')
    : wait !== 'approval';
}
