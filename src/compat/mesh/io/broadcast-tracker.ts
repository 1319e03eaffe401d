/**
 * Tracks which broadcasts each mesh agent's module has been called with. The module gets each text once and in order until the
 * agent restarts, however often the broadcast arrives. Progress is recorded as a "context", a hash chain over the texts. The
 * module is called before the agent commits a broadcast at its target time, so an entry is only needed until that commit.
 */
import { nextContext } from './context.ts';

interface Progress {
  /** The context after the texts delivered so far. */
  context: number;
  /** The number of deliveries that are running or queued. `end` settles when the last one does. */
  open: number;
  end: Promise<unknown>;
}

export class BroadcastTracker {
  readonly #progress = new Map<number, Progress>();

  /**
   * Calls `program` in order for each of the texts that the agent has not been given yet, and resolves with the last answer.
   * `before` is the context that the texts build on. If a call throws, that text and the later ones count as undelivered.
   */
  deliver(
    agent: number,
    before: number,
    texts: readonly string[],
    program: (text: string, context: number) => unknown,
  ): Promise<unknown> {
    const progress = this.#progress.get(agent) ?? { context: before, open: 0, end: Promise.resolve() };
    this.#progress.set(agent, progress);
    progress.open += 1;
    const run = async (): Promise<unknown> => {
      let context = before;
      const contextsAfter = texts.map((text) => (context = nextContext(context, text)));
      const firstUndelivered = contextsAfter.indexOf(progress.context) + 1;
      // The recorded progress is not in this chain of texts, so it was never committed; start from `before`.
      if (firstUndelivered === 0) progress.context = before;
      let answer: unknown;
      for (let at = firstUndelivered; at < texts.length; at++) {
        answer = await program(texts[at]!, progress.context);
        progress.context = contextsAfter[at]!;
      }
      return answer;
    };
    // Start synchronously if no earlier delivery is pending, so that the call counts towards the caller's time slice.
    const delivered = progress.open === 1 ? run() : progress.end.then(run);
    const settle = (): void => void (progress.open -= 1);
    progress.end = delivered.then(settle, settle);
    return delivered;
  }

  /**
   * Drops the agent's entry after a commit, unless a delivery is pending. `AgentColumns.context` has its progress from then on.
   */
  committed(agent: number): void {
    if (this.#progress.get(agent)?.open === 0) this.#progress.delete(agent);
  }

  /** Drops the entry of a restarted agent, so that it is given everything again. */
  forget(agent: number): void {
    this.#progress.delete(agent);
  }
}
