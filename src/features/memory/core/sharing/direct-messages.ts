/**
 * The part of the memory actor that handles direct messages between agents: tell, ask and
 * broadcast. A message that is told becomes a memory of the recipient, with the sender as its
 * origin. A question has a deadline, after which the asker gets a null answer. The durable
 * `question` table records which agent waits for an answer from which other agent, but no message
 * text.
 *
 * All three travel as a `ToldEvent`. A question has an id (`question`) and a deadline (`until`), an
 * answer has only the id, and a plain message has neither.
 */
import { memory } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import type { Federations } from './federations.ts';
import {
  type Data,
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { EntryRequests } from '../entries/entry-requests.ts';
import { parseRequester } from './access.ts';

export const QUESTION_TABLE: TableOf<'question', Question> = 'question';
const TIMEOUT: Millis = 30_000;
// How long a finished question is remembered, so that a duplicate answer is recognized.
const QUESTION_TTL_MS: Millis = 86_400_000;
const QUESTIONS_MAX = 4096;

/** A record of the `question` table, on the asker's host. */
export interface Question {
  readonly from: string;
  readonly to: string;
  readonly until: Millis;
  readonly state: 'open' | 'answered' | 'timed-out';
}

export function unknownHostMessage(agent: string): string {
  return `the host of ${agent} is unknown: sync with it first, join a common federation, or use a scope that both replicate`;
}

export class DirectMessages implements MemoryPart {
  readonly name = 'speech';
  readonly #entries: EntryRequests;
  readonly #federations: Federations;
  readonly #questions: Map<string, Question> = new Map();

  constructor(entries: EntryRequests, federations: Federations) {
    this.#entries = entries;
    this.#federations = federations;
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.TellIntent, ({ to, text, question = null }, incoming) =>
        this.#sendMessage(to, text, question, null, incoming),
      ),
      on(memory.AskIntent, (data, incoming) => this.#ask(data, incoming)),
      on(memory.BroadcastIntent, (data, incoming) => this.#broadcast(data, incoming)),
      on(memory.ToldEvent, (data, incoming) => this.#onMessage(data, incoming)),
    ];
  }

  load(record: StoredRecord, now: Millis, out: TableEffects): void {
    if (!isRecordOf(QUESTION_TABLE, record)) return;
    const question = record.value;
    this.#questions.set(record.key, question);
    out.timer(
      `${this.name}/${record.key}`,
      Math.max(now, question.until + (question.state === 'open' ? 0 : QUESTION_TTL_MS)),
    );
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

  #notify(agent: string, data: memory.Heard, out: TableEffects): void {
    out.send({
      contract: memory.HeardEvent,
      data,
      audience: agent,
      subject: data.question ?? data.from,
    });
  }

  #sendMessage(
    to: string,
    text: string,
    question: string | null,
    until: Millis | null,
    { speaker: requester, out }: MessageTurn,
  ): memory.MemoryAnswer {
    const audience = this.#federations.locateAgent(to);
    if (audience === null) return errorAnswer('not-found', unknownHostMessage(to));
    const data = { from: requester.name, to, text, question, until };
    out.send({ contract: memory.ToldEvent, data, audience, subject: question ?? requester.name });
    return { ok: true, ...(question === null ? {} : { id: question }) };
  }

  #ask(
    { to, question: text, timeout = TIMEOUT }: Data<typeof memory.AskIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    if (this.#questions.size >= QUESTIONS_MAX) {
      return errorAnswer(
        'over-quota',
        `${QUESTIONS_MAX} questions are already pending: wait for answers`,
      );
    }
    const id = incoming.ctx.nextId();
    const until = incoming.now + timeout;
    const sent = this.#sendMessage(to, text, id, until, incoming);
    if (sent.ok) {
      this.#put(
        id,
        { from: incoming.speaker.name, to, until, state: 'open' },
        incoming.now,
        incoming.out,
      );
    }
    return sent;
  }

  #broadcast(
    { federation, text }: Data<typeof memory.BroadcastIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const members = this.#federations.members(federation);
    if (!members.some(({ agent }) => agent === incoming.speaker.name)) {
      return errorAnswer('denied', `${incoming.speaker.name} is not a member of ${federation}`);
    }
    for (const { agent, role } of members) {
      if (agent !== incoming.speaker.name && role !== 'relay') {
        this.#sendMessage(agent, text, null, null, incoming);
      }
    }
    return { ok: true };
  }

  /**
   * Handles a message on the recipient's host. An answer completes its question. A question becomes
   * a short-lived `instant` memory (`attend`), and anything else becomes a fact.
   */
  #onMessage(
    { from, to, text, question, until }: Data<typeof memory.ToldEvent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { source } = incoming.envelope;
    if (!this.#federations.mayActFor(source, from)) {
      return errorAnswer('denied', `${source} may not act for ${from}`);
    }
    const pendingQuestion = question === null ? undefined : this.#questions.get(question);
    if (pendingQuestion !== undefined && until === null) {
      if (pendingQuestion.to !== from || pendingQuestion.from !== to) {
        return errorAnswer('denied', `${from} was not asked ${question}`);
      }
      if (pendingQuestion.state !== 'open') return { ok: true };
      this.#put(question!, { ...pendingQuestion, state: 'answered' }, incoming.now, incoming.out);
      this.#notify(to, { from, text, question, until }, incoming.out);
      return { ok: true };
    }
    this.#notify(to, { from, text, question, until }, incoming.out);
    const recipientTurn = { ...incoming, speaker: parseRequester(to, undefined, new Set()) };
    if (until !== null) {
      const expires = Math.max(incoming.now, until);
      return this.#entries.attend(
        recipientTurn,
        `${from} asks (${question}): ${text}`.slice(0, memory.TEXT_CHARS_MAX),
        expires,
      );
    }
    return this.#entries.learn(recipientTurn, 'agent', {
      type: 'semantic',
      text,
      status: 'reported',
      origin: from,
    });
  }

  #put(id: string, question: Question, now: Millis, out: TableEffects): void {
    this.#questions.set(id, question);
    out.put(QUESTION_TABLE, id, question);
    out.timer(
      `${this.name}/${id}`,
      question.state === 'open' ? question.until : now + QUESTION_TTL_MS,
    );
  }
}
