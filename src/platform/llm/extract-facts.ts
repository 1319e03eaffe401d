/**
 * Has a model list the lasting facts of a conversation, and validates each of them. It needs no
 * handler and stores nothing.
 */
import type { LanguageModel, ModelMessage } from 'ai';
import { memory } from '../../core/contracts/index.ts';
import { shortenNote } from '../../core/kernel/shorten-note.ts';
import { FORMAT, INSTRUCTIONS, parseAnswer, SCHEMA, VALUE_CHARS_MAX } from './facts-format.ts';
import { sdk } from './ai-sdk.ts';

const KNOWN_CHARS_MAX = 24_000;
const ISO_DATE = /^\d{4}(-\d\d){0,2}(T|$)/;
/** A plan is marked in its text, so that every reader of the memory sees it as one. */
const PLAN = /^Plan(?: for [\d-]+)?: /;

/** A current fact that the model is shown. */
export interface KnownFact {
  /**
   * Leave it out for a fact that must not be replaced or forgotten, such as one that is common to
   * all users.
   */
  readonly id?: string | undefined;
  readonly text: string;
  readonly subject?: string | null;
  /** A new value of the subject ends the fact only if this is `is`. */
  readonly relation: string | null;
  readonly object?: string | null;
  /**
   * It can be forgotten but not replaced, because a fact replaces only the memories of its own
   * scope.
   */
  readonly isInOtherScope?: boolean;
}

/** Calls a model of another SDK, and returns its answer as text or as parsed JSON. */
type Generate = (request: {
  readonly instructions: string;
  readonly prompt: string;
  readonly schema: object;
}) => Promise<unknown>;

export interface ExtractFactsOptions {
  /** The settings of the AI SDK's model call, or a function that makes the call. */
  readonly settings:
    | { readonly model: LanguageModel; readonly abortSignal?: AbortSignal }
    | Generate;
  readonly conversation: string | readonly ModelMessage[];
  /** The turn before the conversation, to which the user may refer. */
  readonly previous?: string | undefined;
  /** The model sees as many as fit, the first ones by preference. */
  readonly known: readonly KnownFact[];
  /**
   * The time of the conversation in ms, from which the model computes dates such as "yesterday".
   */
  readonly now: number;
  readonly instructions?: string | undefined;
}

export interface ExtractedFacts {
  /**
   * Valid requests for `learn`, without the facts that are already known. `replaces` has only ids
   * from `known`.
   */
  readonly facts: readonly memory.LearnRequest[];
  /**
   * The ids from `known` to erase. Null if the model has named none, which does not depend on
   * `known`, as a replay requires.
   */
  readonly forget: readonly string[] | null;
  /** For each invalid fact, why it cannot be stored. A reason never quotes its fact. */
  readonly rejected: readonly string[];
}

/**
 * Extracts facts with one model call, or with none if the conversation has no text.
 *
 * @throws NonRetryableError if the model's answer has no list of facts.
 */
export async function extractFacts(options: ExtractFactsOptions): Promise<ExtractedFacts> {
  const { settings, known, previous, now } = options;
  const instructions = `${options.instructions ?? INSTRUCTIONS}\n${FORMAT}`;
  const conversation = toTranscript(options.conversation);
  if (conversation.trim() === '') return { facts: [], forget: null, rejected: [] };
  const prompt = JSON.stringify({
    today: new Date(now).toISOString().slice(0, 10),
    weekday: new Date(now).toUTCString().slice(0, 3),
    known: describeKnown(known),
    previous,
    conversation,
  });
  const { facts: listed, forget } = parseAnswer(await generate(settings, instructions, prompt));
  const forgotten = known.filter(({ id }) => id !== undefined && forget.includes(id));
  const replaceable = known.filter(
    (fact) => fact.isInOtherScope !== true && !forgotten.includes(fact),
  );
  const checked = listed.map((fact) => toLearnRequest(fact, replaceable, now));
  const rejected = checked.filter((request) => typeof request === 'string');
  const valid = checked.filter((request) => typeof request !== 'string');

  const facts: memory.LearnRequest[] = [];
  for (const [i, request] of valid.entries()) {
    const isForgotten = forgotten.some((fact) => repeats(request, fact));
    const isOutdated = valid.slice(i + 1).some((later) => overrides(later, request));
    const isKnown = [...facts, ...(request.replaces === undefined ? known : [])].some(
      ({ text }) => text === request.text,
    );
    if (!isForgotten && !isOutdated && !isKnown) facts.push(request);
  }
  return { facts, forget: forget.length === 0 ? null : forgotten.map(({ id }) => id!), rejected };
}

/**
 * Returns the text of the user's and the assistant's messages, each part on a line that starts with
 * its role.
 */
export function toTranscript(conversation: string | readonly ModelMessage[]): string {
  return typeof conversation === 'string'
    ? conversation
    : conversation.flatMap(transcriptLines).join('\n');
}

function describeKnown(known: readonly KnownFact[]): object[] {
  let left = KNOWN_CHARS_MAX;
  return known
    .map(({ id, text, subject }) => ({
      id,
      text: shortenNote(text),
      subject: subject ?? undefined,
    }))
    .filter((fact) => (left -= JSON.stringify(fact).length) >= 0);
}

async function generate(
  settings: ExtractFactsOptions['settings'],
  instructions: string,
  prompt: string,
): Promise<string> {
  if (typeof settings === 'function') {
    const answer = await settings({ instructions, prompt, schema: SCHEMA });
    return typeof answer === 'string' ? answer : JSON.stringify(answer ?? null);
  }
  const { generateText, jsonSchema, Output } = sdk();
  // Ask for the schema, but take the answer as text: the SDK's parser accepts nothing around the
  // JSON.
  const output = {
    ...Output.text(),
    responseFormat: Output.object({ schema: jsonSchema(SCHEMA) }).responseFormat,
  };
  return (await generateText({ ...settings, instructions, prompt, output })).text;
}

/** Returns the request that stores one of the model's facts, or the reason why there is none. */
function toLearnRequest(
  fact: unknown,
  known: readonly KnownFact[],
  now: number,
): memory.LearnRequest | string {
  const fields = (fact ?? {}) as Readonly<Record<string, unknown>>;
  const stated = typeof fields['text'] === 'string' ? asText(fields['text']) : '';
  if (stated === '') return 'it has no text';
  const since = asText(fields['since']);
  const date = ISO_DATE.test(since) ? Date.parse(since) : Number.NaN;
  // A plan gets no value and no `validFrom`, and replaces only plans. It is thus recalled at once,
  // and never ends a fact.
  const isPlan = fields['plan'] === true || date > now || PLAN.test(stated);
  const label = date > now ? `Plan for ${since.split('T')[0]}` : 'Plan';
  const text = isPlan && !PLAN.test(stated) ? `${label}: ${stated}` : stated;
  if (text.length > memory.TEXT_CHARS_MAX) {
    return `its text has ${text.length} characters, and the limit is ${memory.TEXT_CHARS_MAX}`;
  }
  const subject = asText(fields['subject']).toLowerCase();
  const object = asText(fields['value']);
  const hasValue = !isPlan && subject !== '' && object !== '';
  // A subject or value that is too long is left out. The text still states the fact.
  const fits = hasValue && Math.max(subject.length, object.length) <= VALUE_CHARS_MAX;
  const named = new Set<unknown>([fields['replaces']].flat());
  // Unless a date orders the values of a subject, the fact names the earlier ones, so that no
  // conflict rule keeps them.
  const endsSubject = hasValue && (!fits || Number.isNaN(date));
  const replaces = known
    .filter((old) => old.text !== text && (!isPlan || PLAN.test(old.text)))
    .filter(
      (old) =>
        named.has(old.id) || (endsSubject && old.subject === subject && old.relation === 'is'),
    )
    .flatMap(({ id }) => id ?? []);
  const request: memory.LearnRequest = {
    text,
    status: 'inferred',
    ...(fits && { subject, relation: 'is', object }),
    ...(!Number.isNaN(date) && !isPlan && { validFrom: Math.max(0, date) }),
    ...(replaces.length > 0 && { replaces }),
    ...(fields['important'] === true && { metadata: { important: true } }),
  };
  return memory.LearnIntent.check(request) ? request : 'it is not a valid memory';
}

/**
 * The facts of one conversation may be stored in any order, so two values of a subject are both
 * kept only if dates order them.
 */
function overrides(
  later: memory.LearnRequest,
  { subject, object, validFrom }: memory.LearnRequest,
): boolean {
  if (subject === undefined || later.subject !== subject || later.object === object) return false;
  return validFrom === undefined || validFrom === later.validFrom;
}

function repeats({ text, subject, object }: memory.LearnRequest, known: KnownFact): boolean {
  return (
    text === known.text ||
    (subject !== undefined && subject === known.subject && object === known.object)
  );
}

function asText(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number'
    ? String(value).trim().toWellFormed()
    : '';
}

function transcriptLines({ role, content }: ModelMessage): string[] {
  if (role !== 'user' && role !== 'assistant') return [];
  const parts =
    typeof content === 'string'
      ? [content]
      : content.flatMap((part) => (part.type === 'text' ? [part.text] : []));
  return parts.map((text) => `${role}: ${text}`);
}
