/**
 * Typed queries. A declaration is an interface with one method for each query: its parameter has
 * the question's fields, and its result is the answer. On the wire, a question is one object with
 * those fields and the method's name under the key `Tag`.
 */
import { SkeinError } from './errors.ts';

type Fields<Method> = Method extends (fields: infer Given) => unknown ? Readonly<Given> : never;

export type QuestionOf<
  Queries,
  Name extends keyof Queries = keyof Queries,
  Tag extends string = 'ask',
> = Record<Tag, Name> &
  { [Each in keyof Queries]: Record<Tag, Each> & Fields<Queries[Each]> }[keyof Queries];

export type AnswerTo<Queries, Name extends keyof Queries = keyof Queries> = Queries[Name] extends (
  fields: never,
) => infer Answer
  ? Answer
  : never;

/**
 * Calls the handler of a query. `onUnknown` answers a name that is not declared, which a later
 * release may send.
 */
export function dispatchQuery<Queries extends object, Name extends keyof Queries>(
  name: Name,
  question: object,
  handlers: Queries,
  onUnknown?: () => undefined,
): AnswerTo<Queries, Name> {
  const handler: unknown = Object.hasOwn(handlers, name) ? handlers[name] : onUnknown;
  if (typeof handler === 'function') return handler(question) as AnswerTo<Queries, Name>;
  throw new SkeinError(
    'unsupported',
    `this version of Skein does not support the request ${String(name)}`,
  );
}
