/**
 * `skein memory learn`: validates a statement from a person or a client, and stores it as a memory
 * entry.
 */
import { randomUUID } from 'node:crypto';
import { memory } from '../../core/contracts/index.ts';
import { userHash, userKey } from '../../core/protocol/index.ts';
import {
  type MemoryTarget,
  personAgent,
  scopeOfUserHash,
  withMemory,
} from '../../features/memory/index.ts';
import { ProblemError } from '../../platform/problem.ts';
import {
  type Destination,
  writeDestination,
  findScope,
  isFleetMemory,
  memoryFailure,
} from './targets.ts';

const FACT_CHARS_MAX = 200;

export interface Statement {
  readonly text: string;
  /** A structured fact to store with the text, in the form `SUBJECT = VALUE`. */
  readonly fact?: string | undefined;
  /** In percent. */
  readonly confidence?: number | undefined;
  readonly tags?: readonly string[] | undefined;
}

export interface Learned extends Destination {
  readonly id: string;
  readonly scope: string;
  readonly text: string;
}

/**
 * Stores the statement in the memory `target`. `named` is the scope that the caller chose, and
 * `user` its end user, if any.
 */
export async function learnIn(
  target: MemoryTarget,
  statement: Statement,
  named: string | null = null,
  user: string | null = null,
): Promise<Learned> {
  const request = learnRequest(statement);
  if (user !== null) {
    const caller = { agent: personAgent(target.options.realm), user, idempotencyKey: randomUUID() };
    const id = await withMemory(target, (opened) => opened.learn(request, caller));
    return {
      id,
      scope: scopeOfUserHash(userHash(userKey(user))),
      text: request.text,
      ...writeDestination(target, false),
    };
  }
  // In a fleet, default to the shared scope `universal`, because its agents would not see the
  // user's private scope.
  const wanted = named ?? (isFleetMemory(target) ? 'universal' : null);
  const answer = await withMemory(target, async (opened) => {
    const scope = await findScope(opened, wanted);
    return opened.say(memory.LearnIntent, { ...request, ...(scope === null ? {} : { scope }) });
  }).catch((error: unknown) => {
    throw memoryFailure(error);
  });
  if (!answer.ok) throw new ProblemError({ kind: 'refused', what: answer.message, next: '' });
  return {
    id: answer.id ?? '',
    scope: answer.scope ?? '',
    text: request.text,
    ...writeDestination(target, wanted === 'universal'),
  };
}

/**
 * Validates a statement and converts it to a request without a scope. The request's confidence is
 * in thousandths.
 */
export function learnRequest(
  { fact, confidence, tags = [], ...statement }: Statement,
  action: 'learn' | 'revise' = 'learn',
): memory.LearnRequest {
  const text = statement.text.trim();
  if (text === '') {
    throw new ProblemError({
      kind: 'usage',
      what: `skein memory ${action} requires text`,
      next: `skein memory ${action === 'learn' ? action : 'revise ID'} 'the build needs node 24'`,
    });
  }
  if (text.length > memory.TEXT_CHARS_MAX) {
    const what = `the text has ${text.length} characters; the limit is ${memory.TEXT_CHARS_MAX}`;
    throw new ProblemError({
      kind: 'usage',
      what,
      next: 'store it in a file, and learn a summary with the path',
    });
  }
  return {
    text,
    tags: [...tags],
    ...(confidence === undefined ? {} : { confidence: Math.round(confidence * 10) }),
    ...(fact === undefined ? {} : parseFact(fact)),
  };
}

/**
 * Splits at the first `=` with spaces around it, or else at the first `=`, so that both sides can
 * contain one.
 */
function parseFact(text: string): {
  readonly subject: string;
  readonly relation: string;
  readonly object: string;
} {
  const spaced = text.search(/\s=\s/);
  const at = spaced === -1 ? text.indexOf('=') : spaced + 1;
  const subject = text.slice(0, Math.max(0, at)).trim();
  const object = text.slice(at + 1).trim();
  if (subject === '' || object === '') {
    throw new ProblemError({
      kind: 'usage',
      what: '--fact must have the form SUBJECT = VALUE',
      next: "--fact 'default branch = main'",
    });
  }
  if (subject.length > FACT_CHARS_MAX || object.length > FACT_CHARS_MAX) {
    const what = `the subject and the value of --fact have at most ${FACT_CHARS_MAX} characters each`;
    throw new ProblemError({ kind: 'usage', what, next: 'put the details in the text' });
  }
  return { subject, relation: 'is', object };
}
