/**
 * What the programs of agents were given: each text of a broadcast once in a life, in order, however often the agent is told. Nothing is
 * kept of an agent that has committed all it was given.
 */
import { nextContext } from './context.ts';

interface Life {
  /** What it was given so far. */
  context: number;
  /** Given now, or waiting for that. */
  open: number;
  end: Promise<unknown>;
}

export class Given {
  readonly #lives = new Map<number, Life>();

  /** Calls `program` for those of the texts after `before` that this agent was not given yet, one after another. Answers with the last
   *  answer. A text at which it throws was not given, nor are those after it. */
  give(
    agent: number,
    before: number,
    texts: readonly string[],
    program: (text: string, context: number) => unknown,
  ): Promise<unknown> {
    const life = this.#lives.get(agent) ?? { context: before, open: 0, end: Promise.resolve() };
    this.#lives.set(agent, life);
    life.open += 1;
    const run = async (): Promise<unknown> => {
      let context = before;
      const next = texts.map((text) => (context = nextContext(context, text)));
      const from = next.indexOf(life.context) + 1;
      if (from === 0) life.context = before; // anything else that it was given came to nothing
      let answer: unknown;
      for (let at = from; at < texts.length; at++) {
        // oxlint-disable-next-line no-await-in-loop -- in their order
        answer = await program(texts[at]!, life.context);
        life.context = next[at]!;
      }
      return answer;
    };
    // Called at once if possible, so that the caller's time slice covers it.
    const given = life.open === 1 ? run() : life.end.then(run);
    const over = (): void => void (life.open -= 1);
    life.end = given.then(over, over);
    return given;
  }

  /** It knows what it was given: that is counted elsewhere from now on. */
  committed(agent: number): void {
    if (this.#lives.get(agent)?.open === 0) this.#lives.delete(agent);
  }

  /** It begins anew, and is given everything again. */
  forget(agent: number): void {
    this.#lives.delete(agent);
  }
}
