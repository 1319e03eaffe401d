/**
 * Authenticates requests by their user token, ends them with it, and keeps the operator's details
 * out of their errors.
 */
import {
  type FleetConnection,
  fleetOfUserToken,
  REQUEST_ENDED,
  type UserGrant,
} from '../../../features/fleet/index.ts';
import { USER_TOKEN_PERSON } from '../../../features/fleet/engine/index.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import type { ApiContext } from '../context.ts';
import { ApiError, notFound, type ProblemDetails, toProblemDetails } from '../errors.ts';
import { askFleet } from '../fleet-requests.ts';
import { type Person, recordedName } from '../person.ts';
import type { Http } from '../request.ts';
import { userTokenOf } from './requests.ts';

/**
 * How often the token of an open request is checked again, because its user may have been erased.
 */
const RECHECK_MS = 10_000;
/** How long a client has to read the error with which its request ends. */
const LINGER_MS = 5_000;
/** One user must not be able to use up the server's connections. */
const OPEN_REQUESTS_MAX = 64;
/** The errors whose text is only about the request itself. */
const OWN_ERRORS: ReadonlySet<string> = new Set([
  'invalid-data',
  'invalid-option',
  'payload-too-large',
]);

export class UserAdmission {
  readonly #context: ApiContext;
  /** The number of open requests, by fleet and user. */
  readonly #openRequests = new Map<string, number>();
  readonly #connecting = new Map<string, Promise<FleetConnection>>();

  constructor(context: ApiContext) {
    this.#context = context;
  }

  /**
   * Returns the token's holder, and a signal that is aborted when the response closes or the token
   * ends.
   */
  async admit(http: Http): Promise<{ readonly person: Person; readonly signal: AbortSignal }> {
    const { incoming, outgoing } = http.env;
    const token = userTokenOf(incoming)!;
    const fleet = fleetOfUserToken(token)!;
    if (fleet !== (http.req.param('fleet') ?? http.req.query('fleet') ?? fleet)) {
      throw new ApiError(403, 'forbidden', 'the token is for another fleet');
    }
    const ended = new AbortController();
    if (outgoing.destroyed) ended.abort(REQUEST_ENDED);
    outgoing.once('close', () => ended.abort(REQUEST_ENDED));
    const grant = await this.#check(fleet, token, ended.signal);
    ended.signal.throwIfAborted();
    const release = this.#count(JSON.stringify([fleet, grant.user]));
    const end = (error: ApiError): void => {
      ended.abort(error);
      timers.push(setTimeout(() => outgoing.destroy(), LINGER_MS));
    };
    // A fleet that does not answer is no reason to end the request: it has nothing to send
    // meanwhile.
    const recheck = (): void =>
      void this.#check(fleet, token, ended.signal).catch(
        (error: unknown) => error instanceof ApiError && end(error),
      );
    const timers = [
      setTimeout(() => end(tokenError('expired')), grant.expiresAt - Date.now()),
      setInterval(recheck, RECHECK_MS),
    ];
    outgoing.once('close', () => {
      release();
      for (const timer of timers) clearTimeout(timer);
    });
    const name = recordedName(USER_TOKEN_PERSON + grant.user);
    return {
      person: { name, roles: [], how: 'token', grant: { ...grant, fleet } },
      signal: ended.signal,
    };
  }

  async #check(fleet: string, token: string, signal: AbortSignal): Promise<UserGrant> {
    const ask = async (): Promise<UserGrant | 'expired' | 'invalid'> =>
      askFleet(await this.#connect(fleet), { op: 'check-token', token }, signal);
    const answer = await ask().catch((error: unknown) => {
      if (error instanceof SkeinError && error.code === 'not-found') return 'invalid' as const;
      throw error;
    });
    if (typeof answer === 'string') throw tokenError(answer);
    return answer;
  }

  /**
   * Finding a stopped fleet means polling for it. Requests that are not authenticated yet share
   * that work.
   */
  #connect(fleet: string): Promise<FleetConnection> {
    const connecting =
      this.#connecting.get(fleet) ??
      this.#context.fleet(fleet).finally(() => this.#connecting.delete(fleet));
    this.#connecting.set(fleet, connecting);
    return connecting;
  }

  /** Counts an open request, and returns the function to call when it closes. */
  #count(owner: string): () => void {
    const counts = this.#openRequests;
    const count = counts.get(owner) ?? 0;
    if (count >= OPEN_REQUESTS_MAX) {
      throw new ApiError(429, 'rate-limited', `a user may have ${OPEN_REQUESTS_MAX} open requests`);
    }
    counts.set(owner, count + 1);
    return () =>
      void (counts.get(owner) === 1
        ? counts.delete(owner)
        : counts.set(owner, counts.get(owner)! - 1));
  }
}

function tokenError(problem: 'expired' | 'invalid'): ApiError {
  const next = 'ask the application for a new token';
  return problem === 'expired'
    ? new ApiError(401, 'token-expired', 'the token has expired', { next })
    : new ApiError(401, 'unauthenticated', 'the token is invalid', { next });
}

/**
 * Like `toProblemDetails`, but without a fleet's own error texts, which can name directories,
 * hosts, agents and rules.
 */
export function toUserProblem(error: unknown, report: (error: unknown) => void): ProblemDetails {
  if (error instanceof ApiError) return error.problem;
  const { status, code } = toProblemDetails(error, () => {});
  if (error instanceof SkeinError && OWN_ERRORS.has(code)) return toProblemDetails(error, report);
  if (status === 404) return notFound('there is no such message').problem;
  if (status > 500) {
    return new ApiError(503, 'unavailable', 'the service is unavailable: repeat the request')
      .problem;
  }
  report(error);
  return new ApiError(
    status,
    status === 500 ? 'internal' : 'refused',
    "the request failed; the server's standard error has the cause",
  ).problem;
}
