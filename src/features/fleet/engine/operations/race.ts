/**
 * Implements `ctx.race`. The first *contestant* whose result the handler receives wins. The others
 * are *abandoned*: the actor ends their timers, waits and calls, and marks them in the step log so
 * that a replay does not start them again.
 *
 * The race is itself an operation, whose result is the winner's name. It is stored last, so a race
 * that a crash interrupts is decided again, in the same way. Its position derives from that of its
 * first contestant.
 */
import {
  CancelledError,
  checkArgument,
  getField,
  InvalidOptionError,
  is,
} from '../../../../core/kernel/index.ts';
import { type Ending, operationIdentity, RACES } from '../core/index.ts';
import type { BeginOperation, StartedOperation } from '../execution/execution-types.ts';
import type { Execution } from '../execution/execution.ts';
import { guardMethod } from '../execution/unawaited.ts';
import { asFinal } from '../failures.ts';
import { observe, OperationPromise, usesOf } from '../execution/operation-promise.ts';

const NAME_CHARS_MAX = 200;
const CALL_METHODS: ReadonlySet<string> = new Set([
  'call',
  'callAll',
  'act',
  'cascade',
  'gather',
  'delegate',
]);
/** The methods of a context that a fleet wraps in async functions. */
const WRAPPED_METHODS = [
  'call',
  'callAll',
  'act',
  'cascade',
  'gather',
  'delegate',
  'callback',
  'recall',
  'revise',
  'forget',
  'verify',
] as const;

interface Contestant {
  readonly name: string;
  /** The promise that the handler has passed. */
  readonly promise: Promise<unknown>;
  readonly operation: StartedOperation;
}

const ignore = (): void => {};

export function startRace(
  execution: Execution,
  given: Readonly<Record<string, Promise<unknown>>>,
): Promise<unknown> {
  checkArgument('race', 'operations', given, is.object);
  const entries = Object.entries(given);
  const invalidCall = entries.find(([, promise]) => execution.invalidCalls?.has(promise) === true);
  if (invalidCall !== undefined) return invalidCall[1];
  if (entries.length === 0) throw refusal('it needs at least one operation');

  const contestants = entries.map(([name, promise]) => ({
    name,
    promise,
    operation: findOperation(execution, name, promise),
  }));
  for (const { name, promise, operation } of contestants) {
    if (operation.isRaced === true) {
      throw refusal(`${JSON.stringify(name)} is already in a race; start a new operation for each`);
    }
    operation.isRaced = true;
    usesOf(operation.promise).isUsed = usesOf(promise)!.isUsed = true;
    execution.leaveToRace(operation);
  }
  return runRace(execution, contestants);
}

/**
 * Guards each method that a fleet has wrapped, and lets `ctx.race` find the operation behind a
 * call.
 */
export function trackWrappedCalls(
  execution: Execution,
  ctx: Record<(typeof WRAPPED_METHODS)[number], Function>,
): void {
  for (const name of WRAPPED_METHODS) {
    const method = ctx[name];
    // V8 allocates a function that is assigned directly to a property in the old generation, where
    // it keeps the whole run alive.
    const tracked = (...args: unknown[]): unknown => {
      const count = execution.created.length;
      const promise = guardMethod(execution, method(...args) as Promise<unknown>);
      if (!CALL_METHODS.has(name)) return promise;
      const operation = execution.created[count];
      if (operation === undefined) {
        (execution.invalidCalls ??= new Set()).add(promise);
      } else {
        // A pipeline is several operations, so its first one must not stand for it in a race.
        if (name !== 'delegate' || getField(args[1], 'stages') === undefined) {
          operation.wrapper = promise;
        }
        usesOf(promise)!.onUse = usesOf(operation.promise).onUse;
      }
      return promise;
    };
    ctx[name] = tracked;
  }
}

function runRace(execution: Execution, contestants: readonly Contestant[]): Promise<unknown> {
  const positions = contestants.map(({ operation }) => operation.at);
  // A signal that the handler has awaited by itself is used, even if it loses here.
  const unused = new Set(
    contestants.filter(({ operation }) => operation.state !== 'ended' || isUnreadSignal(operation)),
  );

  const begin: BeginOperation = async (operation) =>
    void execution.send({ do: 'race', ...operation, contestants: positions });
  const decode = ({ value }: Ending): Contestant => {
    const winner =
      value === undefined
        ? findWinner(contestants)
        : contestants.find(({ name }) => name === value);
    if (winner?.operation.state === 'ended') return winner;
    throw refusal(
      'its stored winner is no longer one of its operations; put the change behind ctx.patched()',
    );
  };

  const name = contestants.map((one) => one.name).join(', ');
  const position = { at: RACES + positions[0]! };
  const decided = execution.start(
    'race',
    name.slice(0, NAME_CHARS_MAX).toWellFormed(),
    begin,
    decode,
    { branch: '', position },
  );
  const race = execution.created.at(-1)!;

  race.isDeciding = race.isStored;
  const decide = (): void => {
    const winner = findWinner(contestants);
    if (race.isDeciding === true || winner === undefined || execution.isReplaying) return;
    if (execution.isOver) return void (execution.isSpoiled = true);
    race.isDeciding = true;
    const losers = [...unused].flatMap((one) => (one === winner ? [] : [one.operation]));
    execution.hold(storeDecision(execution, race, winner, losers)).catch(execution.fail);
  };
  for (const { promise, operation } of contestants) {
    void observe(operation.promise, decide, decide);
    void observe(promise, ignore, ignore);
  }

  const result = new OperationPromise((resolve, reject) => {
    const win = (winnerName: string, value: unknown): void => {
      usesOf(result).settle('fulfilled');
      resolve({ name: winnerName, value });
    };
    const fail = (error: unknown): void => {
      execution.unawaited.noteRejection(result, error);
      reject(error);
    };
    const finish = (winner: unknown): void => {
      for (const loser of unused) if (loser !== winner) closeLoser(execution, loser);
      const { name: winnerName, promise } = winner as Contestant;
      void observe(promise, (value) => win(winnerName, value), fail);
    };
    void observe(decided, finish, fail);
  });
  usesOf(race.promise).isUsed = true;

  const onUse = (): void => {
    for (const { operation } of race.state === 'ended' ? [] : contestants) {
      usesOf(operation.promise).onUse?.();
    }
  };
  usesOf(result).onUse = onUse; // not assigned directly, as in `trackWrappedCalls`
  return result;
}

async function storeDecision(
  execution: Execution,
  race: StartedOperation,
  winner: Contestant,
  losers: readonly StartedOperation[],
): Promise<void> {
  const { error } = winner.operation.ending!;
  const requests = losers.map((loser) => execution.abandon(loser, error !== undefined));
  // Until its end is committed, a losing wait may still receive a signal.
  if (
    losers.some(({ kind }) => kind === 'signal') &&
    (await Promise.all(requests)).includes(false)
  ) {
    return;
  }
  for (const loser of losers) {
    const { value, isDirect = false } = execution.log.operations.get(loser.at)?.ending ?? {};
    if (loser.kind === 'signal' && value !== undefined) {
      void execution.send(
        { do: 'return', ...operationIdentity(loser), value, isDirect },
        JSON.stringify(value).length,
      );
    }
  }
  // A race fails with its winner, so that a retry of the winner also starts the race and its losers
  // again.
  void execution.send({
    do: 'store',
    ...operationIdentity(race),
    ...(error === undefined ? { value: winner.name } : { error }),
  });
}

function findWinner(contestants: readonly Contestant[]): Contestant | undefined {
  const ended = contestants.filter(({ operation }) => operation.state === 'ended');
  return ended.toSorted((a, b) => a.operation.deliveredAt! - b.operation.deliveredAt!)[0];
}

/**
 * Makes a later `await` of a loser fail instead of hang. A wait is not rejected, because callers do
 * not expect it to throw.
 */
function closeLoser(execution: Execution, { name, operation }: Contestant): void {
  const { kind, promise } = operation;
  const message = `${JSON.stringify(name)} has lost a ctx.race and has ended; start a new operation instead of awaiting it`;
  if (kind !== 'sleep' && kind !== 'signal') operation.reject(asFinal(new CancelledError(message)));
  else usesOf(promise).onUse = (): void => execution.fail(new InvalidOptionError(message));
}

function findOperation(execution: Execution, name: string, promise: unknown): StartedOperation {
  const operation = execution.created.findLast((one) => (one.wrapper ?? one.promise) === promise);
  if (operation !== undefined) return operation;
  throw refusal(
    `${JSON.stringify(name)} must be the promise of ctx.step, sleep, waitForSignal, call or callAll itself, without then or an async function around it, and no pipeline`,
  );
}

function isUnreadSignal({ kind, awaitedAt }: StartedOperation): boolean {
  return kind === 'signal' && awaitedAt === undefined;
}

function refusal(problem: string): Error {
  return asFinal(new InvalidOptionError(`race: ${problem}`));
}
