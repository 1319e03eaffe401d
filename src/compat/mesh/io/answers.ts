/** Converts what a user's mesh module returned or threw into text that can be reported to the coordinator. */
import { hash } from 'node:crypto';
import { mesh } from '../../../core/contracts/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { truncate } from '../../../core/kernel/truncate.ts';

export const ANSWER_BYTES_MAX: number = 1024 * 1024;
const EXCERPT_MAX = 1_000;

/** The full answers of some agents to one operation. */
export interface AnswerBatch {
  readonly operation: string;
  readonly agents: number[];
  /** Present if any agent is a standby: the invited agent for which each one answers. */
  readonly owners?: number[];
  readonly answers: string[];
}

/** Why an agent could not do what it was asked. */
export type AgentRefusal = Omit<mesh.Conflict, 'agent' | 'context'>;

/** Encodes a string or `{ text }` as it is, `null` and `undefined` as no answer, and anything else as JSON. */
export function encodeAnswer(value: unknown): string {
  let answer: string;
  try {
    answer = serialize(value);
  } catch (error) {
    throw new Error(`the call returned, but its answer is not a JSON value: ${errorMessage(error)}`, { cause: error });
  }
  const bytes = Buffer.byteLength(answer);
  if (bytes <= ANSWER_BYTES_MAX) return answer;
  throw new Error(`the call returned, but its answer has ${bytes} bytes; the limit is ${ANSWER_BYTES_MAX}`);
}

function serialize(value: unknown): string {
  if (value === undefined || value === null) return '';
  const text = typeof value === 'object' && 'text' in value && Object.keys(value).length <= 1 ? value.text : value;
  const answer = typeof text === 'string' ? text : (JSON.stringify(value) as string | undefined);
  if (answer === undefined) throw new Error(`it is of type ${typeof value}`);
  return answer;
}

/** Returns the answer, or a prefix and a hash if it does not fit into a report. Equal answers give equal results. */
export function answerDigest(answer: string): string {
  if (answer.length <= mesh.ANSWER_MAX && answer.isWellFormed()) return answer;
  return `${answer.slice(0, mesh.ANSWER_MAX - 20).toWellFormed()}… ${hash('sha256', answer).slice(0, 16)}`;
}

export function errorToConflict(error: unknown, text: string): AgentRefusal {
  return { type: 'DATA_CONTRADICTION', extent: 1, expected: excerpt(text), received: excerpt(errorMessage(error)) };
}

export function excerpt(text: string): string {
  return truncate(text, EXCERPT_MAX).toWellFormed();
}
