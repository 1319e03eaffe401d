/** Builds the public `mesh.gather` method (scatter-gather) on top of any source of members. */
import { randomUUID } from 'node:crypto';
import { checkArgument, errorMessage, InvalidDataError } from '../../../../core/kernel/index.ts';
import {
  aContract,
  type Contract,
  isViolation,
  jsonSchemaValidator,
  type Validator,
} from '../../../../core/protocol/index.ts';
import { handlerUser } from '../../engine/execution/handler-user.ts';
import { acceptPayload } from '../../engine/storage/payloads.ts';
import { type GatherPlan, startGather } from './gather-engine.ts';
import type {
  Gather,
  GatherOptions,
  GatherRequest,
  GatherSource,
} from '../../../../platform/gather-types.ts';
import { activeTrace } from '../../../../platform/tracing/spans.ts';

/** The type of `mesh.gather`. */
export interface GatherMethod {
  /**
   * Sends a request to every member that offers the contract, and collects their answers until a
   * quorum is reached. A missed quorum is a result, not an error: check `reached`.
   *
   * @throws InvalidDataError if the payload violates the contract, and InvalidOptionError for an
   *   invalid option.
   * @throws SkeinError with the code `no-members` if no member matches, or a named one is missing.
   * @throws SkeinError with the code `over-budget`, or `degraded` if the mesh is too unhealthy for
   *   a gather of this `priority`.
   * @example
   * const { reached, agreed } = await app.mesh.gather(Vote, { text }, { quorum: { count: 3 }, agreeOn: (vote) => vote.verdict });
   */
  <T, R, I = never>(
    contract: Contract<T, R, I>,
    payload: NoInfer<T | I>,
    options?: GatherOptions<NoInfer<R>>,
  ): Gather<R>;
  /**
   * The same with only the contract's type, such as `app.intent.vote.v1`. Only the fleet and its
   * members validate the data.
   */
  (type: string, payload: unknown, options?: GatherOptions): Gather;
}

/** The fields of the request that `broadcast`, `ask` and `delegate` set. */
type RequestFields = Partial<Pick<GatherRequest, 'id' | 'from' | 'choice'>>;

/** `mesh.gather` with a fourth argument that is not public. */
export type ChoosingGather = GatherMethod &
  ((contract: Contract, payload: unknown, options: GatherOptions, fields: RequestFields) => Gather);

export type PeopleListener = NonNullable<GatherPlan<unknown>['onPeople']>;

export function gatherFrom(
  source: GatherSource,
  recorded: (id: string) => Promise<void>,
  closed?: AbortSignal,
  onPeople?: PeopleListener,
): ChoosingGather {
  return (
    given: Contract | string,
    payload: unknown,
    options?: GatherOptions<never>,
    fields?: RequestFields,
  ): Gather<never> => {
    const contract = typeof given === 'string' ? undefined : given;
    const user = handlerUser();
    const request = (): GatherRequest => {
      if (typeof given !== 'string') checkArgument('gather', 'contract', given, aContract);
      const type = contract?.type ?? (given as string);
      const data = acceptPayload(payload, type, contract);
      const resultHash = contract?.resultHash;
      const caller = { trace: activeTrace(), ...(user !== undefined && { user }) };
      return {
        id: randomUUID(),
        type,
        data,
        ...caller,
        ...(resultHash !== undefined && { resultHash }),
        ...fields,
      };
    };
    const accept = acceptorFor(contract) as (answer: unknown, member: string) => never;
    return startGather<never>({ request, source, accept, closed, recorded, onPeople }, options);
  };
}

export function acceptAnswer(
  answer: unknown,
  member: string,
  contract: Contract | undefined,
): unknown {
  return acceptPayload(answer ?? null, `the answer of ${member}`, contract?.result);
}

/**
 * Validates answers with a caller's contract. Only an answer that fails the contract's JSON Schema
 * is a violation.
 */
export function acceptorFor(
  contract: Contract | undefined,
): (answer: unknown, member: string) => unknown {
  let unrefined: Validator | undefined;
  return (answer, member) => {
    try {
      return acceptAnswer(answer, member, contract);
    } catch (error) {
      if (!isViolation(error) || contract?.result == null) throw error;
      // A refinement is not part of `resultHash`, so it may be the caller's alone.
      unrefined ??= jsonSchemaValidator(contract.type, contract.result.schema);
      throw unrefined.check(answer ?? null) ? new InvalidDataError(errorMessage(error)) : error;
    }
  };
}
