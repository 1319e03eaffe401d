/**
 * The asynchronous side of typed queries (`core/kernel/queries.ts`): their callers, and handlers
 * that do I/O.
 */
import { HOST_ACTOR } from '../core/contracts/host.ts';
import type { host as own } from '../core/contracts/index.ts';
import { type AnswerTo, type QuestionOf, dispatchQuery } from '../core/kernel/queries.ts';

/** A host, or anything that forwards `Host.ask`. */
export type Askable = { ask(actor: string, question: unknown): Promise<unknown> };

/** A function that sends one of `Queries`. */
export type Asker<Queries, Tag extends string = 'ask'> = <Name extends keyof Queries>(
  question: QuestionOf<Queries, Name, Tag>,
) => Promise<AnswerTo<Queries, Name>>;

export type ActorAsker<Queries, Tag extends string = 'ask'> = <Name extends keyof Queries>(
  host: Askable,
  question: QuestionOf<Queries, Name, Tag>,
) => Promise<AnswerTo<Queries, Name>>;

export type AsyncHandlers<Queries> = {
  [Name in keyof Queries]: Queries[Name] extends (fields: infer Given) => infer Answer
    ? (fields: Given) => Answer | Promise<Answer>
    : never;
};

/**
 * Binds an actor's name to its declaration, which is the type of the constant that takes the
 * result.
 */
export function actorAsker(actor: string): (host: Askable, question: unknown) => Promise<never> {
  return (host, question) => host.ask(actor, question) as Promise<never>;
}

export const askHostActor: ActorAsker<own.HostQueries, 'kind'> = actorAsker(HOST_ACTOR);

/** `dispatchQuery` for handlers that may be asynchronous. */
export async function dispatchRequest<Queries, Name extends keyof Queries>(
  name: Name,
  request: object,
  handlers: AsyncHandlers<Queries>,
  onUnknown?: () => never,
): Promise<AnswerTo<Queries, Name>> {
  return dispatchQuery(name, request, handlers, onUnknown) as AnswerTo<Queries, Name>;
}
