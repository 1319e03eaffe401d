/**
 * The part of the memory actor that handles direct messages between agents: tell, ask and broadcast. A told fact becomes a memory
 * of the recipient, with the sender as its origin. A question has a deadline, after which the asker gets a null answer. The
 * durable `question` table records which agent waits for which, but no message text.
 */
import { memory } from '../../../core/contracts/index.ts';
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../core/ports/index.ts';
import type { Federations } from './federations.ts';
import { type Data, type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import type { Engrams } from './engrams.ts';
import { speakerOf } from './access.ts';

export const QUESTION_TABLE = 'question';
const TIMEOUT: Millis = 30_000;
const KEPT: Millis = 86_400_000; // how long a finished question is remembered, so that a duplicate answer is recognized
const QUESTIONS_MAX = 4096;

/** A record of the `question` table, on the asker's host. */
export interface Question {
  readonly from: string;
  readonly to: string;
  readonly until: Millis;
  readonly state: 'open' | 'answered' | 'timed-out';
}

export function unreachable(agent: string): string {
  return `the host of ${agent} is unknown: sync with it first, join a common federation, or use a scope that both replicate`;
}

export class Speech implements Part {
  readonly name = 'speech';
  readonly #engrams: Engrams;
  readonly #federations: Federations;
  readonly #questions: Map<string, Question> = new Map();

  constructor(engrams: Engrams, federations: Federations) {
    this.#engrams = engrams;
    this.#federations = federations;
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.TellIntent, ({ to, text, question = null }, heard) => this.#tell(to, text, question, null, heard)),
      on(memory.AskIntent, (data, heard) => this.#ask(data, heard)),
      on(memory.BroadcastIntent, (data, heard) => this.#broadcast(data, heard)),
      on(memory.ToldEvent, (data, heard) => this.#told(data, heard)),
    ];
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table !== QUESTION_TABLE) return;
    const question = value as unknown as Question;
    this.#questions.set(key, question);
    out.timer(`${this.name}/${key}`, Math.max(now, question.until + (question.state === 'open' ? 0 : KEPT)));
  }

  timer(key: string, { now, out }: Turn): void {
    const id = key.slice(this.name.length + 1);
    const question = this.#questions.get(id);
    if (question?.state !== 'open') {
      this.#questions.delete(id);
      out.put(QUESTION_TABLE, id, null);
      return;
    }
    this.#put(id, { ...question, state: 'timed-out' }, now, out);
    this.#notify(question.from, { from: question.to, text: null, question: id, until: null }, out);
  }

  #notify(agent: string, data: memory.Heard, out: Effects): void {
    out.send({ contract: memory.HeardEvent, data, audience: agent, subject: data.question ?? data.from });
  }

  #tell(to: string, text: string, question: string | null, until: Millis | null, { speaker, out }: Heard): memory.MemoryAnswer {
    const audience = this.#federations.hostOf(to);
    if (audience === null) return no('not-found', unreachable(to));
    const data = { from: speaker.name, to, text, question, until };
    out.send({ contract: memory.ToldEvent, data, audience, subject: question ?? speaker.name });
    return { ok: true, ...(question === null ? {} : { id: question }) };
  }

  #ask({ to, question: text, timeout = TIMEOUT }: Data<typeof memory.AskIntent>, heard: Heard): memory.MemoryAnswer {
    if (this.#questions.size >= QUESTIONS_MAX)
      return no('over-quota', `${QUESTIONS_MAX} questions are already pending: wait for answers`);
    const id = heard.ctx.nextId();
    const until = heard.now + timeout;
    const told = this.#tell(to, text, id, until, heard);
    if (told.ok) this.#put(id, { from: heard.speaker.name, to, until, state: 'open' }, heard.now, heard.out);
    return told;
  }

  #broadcast({ federation, text }: Data<typeof memory.BroadcastIntent>, heard: Heard): memory.MemoryAnswer {
    const members = this.#federations.members(federation);
    if (!members.some(({ agent }) => agent === heard.speaker.name)) {
      return no('denied', `${heard.speaker.name} is not a member of ${federation}`);
    }
    for (const { agent, role } of members)
      if (agent !== heard.speaker.name && role !== 'relay') this.#tell(agent, text, null, null, heard);
    return { ok: true };
  }

  /**
   * Handles a message on the recipient's host. An answer completes its question, a question becomes a short-lived `instant`
   * memory, and anything else becomes a fact.
   */
  #told({ from, to, text, question, until }: Data<typeof memory.ToldEvent>, heard: Heard): memory.MemoryAnswer {
    const { source } = heard.envelope;
    if (!this.#federations.speaksFor(source, from)) return no('denied', `${source} may not act for ${from}`);
    const asked = question === null ? undefined : this.#questions.get(question);
    if (asked !== undefined && until === null) {
      if (asked.to !== from || asked.from !== to) return no('denied', `${from} was not asked ${question}`);
      if (asked.state !== 'open') return { ok: true };
      this.#put(question!, { ...asked, state: 'answered' }, heard.now, heard.out);
      this.#notify(to, { from, text, question, until }, heard.out);
      return { ok: true };
    }
    this.#notify(to, { from, text, question, until }, heard.out);
    const listener = { ...heard, speaker: speakerOf(to, undefined, new Set()) };
    if (until !== null) {
      const expires = Math.max(heard.now, until);
      return this.#engrams.attend(listener, `${from} asks (${question}): ${text}`.slice(0, memory.TEXT_CHARS_MAX), expires);
    }
    return this.#engrams.learn(listener, 'agent', { type: 'semantic', text, status: 'reported', origin: from });
  }

  #put(id: string, question: Question, now: Millis, out: Effects): void {
    this.#questions.set(id, question);
    out.put(QUESTION_TABLE, id, question as unknown as Json);
    out.timer(`${this.name}/${id}`, question.state === 'open' ? question.until : now + KEPT);
  }
}
