/**
 * Implements `ctx.recall`, `ctx.learn`, `ctx.revise`, `ctx.forget` and `ctx.verify` for a fleet's
 * handlers, on top of any `RecallStore`.
 *
 * A recall is a durable step that stores only the ids and weighted confidences of the entries that
 * it found. `ctx.learn` works in three stages:
 * 1. The request is saved in `RecallStore.pending`, under a key.
 * 2. When the handler completes, a `Learn` message with that key is committed.
 * 3. The system agent `skein-memory` receives the message and writes the entry to the memory.
 */
import { memory, memoryMetadata } from '../../../core/contracts/index.ts';
import { canonicalJson, sha256Hex } from '../../../core/kernel/index.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { agent, NonRetryableError } from '../engine/definition/agent.ts';
import { asStorageFailure } from '../engine/failures.ts';
import type { Agent, AgentContext } from '../engine/index.ts';
import { awaitOwnIo } from '../engine/execution/context-services.ts';
import { noteStepInput } from '../engine/operations/step-runner.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import type { UserMemory } from '../engine/operations/user-memory.ts';
import { baseScopeName, isNamedCollective } from '../../memory/core/sharing/access.ts';
import { refuseUndefinedUser } from '../../memory/errors.ts';
import { forgetOwn, NEWEST_OWN, searchOwn } from './own-memories.ts';
import type { Caller, Match, PendingLearn, RecallStore } from './recall-store.ts';

export type { Caller, PendingLearn, RecallStore };

const STORAGE_CODES: ReadonlySet<unknown> = new Set([
  'disk-full',
  'full',
  'storage',
  'ENOSPC',
  'EDQUOT',
]);

export const MEMORY_AGENT = 'skein-memory';

/**
 * The message that `ctx.learn` emits. The memory and the fleet have separate stores, which cannot
 * commit together, so this message acts as a transactional outbox between them.
 */
export const Learn: Contract<{ author: string; key: string }> = defineContract(
  'skein.intent.learn.v1',
  Type.Object({ author: Type.String(), key: Type.String({ pattern: '^[0-9a-f]{64}$' }) }),
);

export function memoryMethods(
  rootStore: RecallStore,
  ctx: AgentContext,
  address: string,
  beforeCommit: (task: () => Promise<void>) => void,
): Pick<AgentContext, 'recall' | 'learn' | 'revise' | 'forget' | 'verify'> {
  let learnCount = 0;
  const change = (name: string, id: string, revision: memory.Revision | null): Promise<boolean> =>
    ctx.step(
      name,
      async ({ idempotencyKey, signal }) => {
        const store = rootStore.of?.(address) ?? rootStore;
        if (store.read(id) === null) await store.catchUp?.(signal);
        const scope = store.read(id)?.scope;
        // A message with an end user may change only entries in an `instance/` scope, such as that
        // user's own.
        if (
          ctx.message.user !== undefined &&
          scope !== undefined &&
          !scope.startsWith('instance/')
        ) {
          throw new NonRetryableError(
            `the memory ${id} is common to all users, so a user's message cannot ${name} it`,
          );
        }
        const isChanged = await store
          .change(id, revision, { ...callerFromContext(ctx, address), idempotencyKey, signal })
          .catch(rethrowMarkingStorage);
        if (isChanged || revision === null) return isChanged;
        throw new NonRetryableError(`there is no memory ${id} to revise`);
      },
      { ledger: true },
    );
  return {
    async revise(id, given) {
      const fields = typeof given === 'string' ? { text: given } : given;
      const { id: _, ...revision } = parseArgument(
        memory.ReviseIntent,
        { ...fields, id },
        'the arguments of revise()',
      );
      await change('revise', id, revision);
    },
    forget: async (id) =>
      change('forget', parseArgument(memory.EraseIntent, { id }, 'the id of forget()').id, null),
    async verify(id, holds, check) {
      const verification = parseArgument(
        memory.VerifyIntent,
        { id, holds, check },
        'the arguments of verify()',
      );
      await ctx.step(
        'verify-memory',
        async ({ idempotencyKey, signal }) => {
          const store = rootStore.of?.(address) ?? rootStore;
          if (store.read(id) === null) await store.catchUp?.(signal);
          const caller = { ...callerFromContext(ctx, address), idempotencyKey, signal };
          await store.verify(id, verification, caller).catch(rethrowMarkingStorage);
        },
        { ledger: true },
      );
    },
    recall: (query) =>
      recall(rootStore, ctx, address, query, (store, caller, request) =>
        store.search(request, caller),
      ),
    learn(fact) {
      const what = 'the argument of learn()';
      const parsed = parseArgument(memory.LearnIntent, fact, what);
      // The memory would refuse it only after the handler has completed.
      const problem =
        parsed.metadata === undefined ? null : memoryMetadata.metadataProblem(parsed.metadata);
      if (problem !== null) throw new NonRetryableError(`${what} is invalid: ${problem}`);
      if (isMisnamedCollective(parsed.scope)) {
        throw new NonRetryableError(
          `${what} is invalid: the scope ${parsed.scope} needs a name without "|" and "~", as in collective/acme`,
        );
      }
      for (const id of ctx.message.user === undefined ? [] : [parsed.replaces ?? []].flat()) {
        if (
          (rootStore.of?.(address) ?? rootStore).read(id)?.scope.startsWith('instance/') === false
        ) {
          throw new NonRetryableError(
            `the memory ${id} is common to all users, so a user's message cannot replace it`,
          );
        }
      }
      // As links, the request can be stored even if a replaced memory is erased meanwhile.
      const given = parseArgument(memory.LearnIntent, memory.withReplacesAsLinks(parsed), what);
      const request =
        given.instance === undefined ? given : { ...given, scope: given.scope ?? 'instance' };
      // The key depends on the request's content. A replay therefore gets the same key, and an
      // attempt that learns something else gets a different one.
      const key = sha256Hex(canonicalJson([ctx.idempotencyKey, learnCount++, request]));
      ctx.emit(Learn, { author: address, key });
      const item = `${address.slice(address.indexOf('/') + 1)}/${ctx.message.id}`;
      const { user } = ctx.message;
      beforeCommit(async () => {
        const { pending } = rootStore.of?.(address) ?? rootStore;
        // The store recognises the agent's own scope only by its short name.
        const scope = request.scope === `agent/${address.slice(address.indexOf('/') + 1)}` && {
          scope: 'agent',
        };
        await pending.put(
          key,
          user === undefined ? request : { ...request, ...scope, user: userHash(user) },
          item,
        );
      });
    },
  };
}

export function userMemory(
  rootStore: RecallStore,
  message: AgentContext['message'],
  address: string,
): UserMemory {
  return {
    recall: (ctx) =>
      recall(rootStore, ctx, address, NEWEST_OWN, (store, caller) =>
        searchOwn(store, caller, message.time),
      ),
    forget(ids, { idempotencyKey, signal }) {
      const caller = callerFromContext({ message, idempotencyKey, signal }, address);
      return forgetOwn(rootStore.of?.(address) ?? rootStore, caller, ids).catch(
        rethrowMarkingStorage,
      );
    },
  };
}

async function recall(
  rootStore: RecallStore,
  ctx: AgentContext,
  address: string,
  query: string | memory.RecallRequest,
  search: (
    store: RecallStore,
    caller: Caller,
    request: memory.RecallRequest,
  ) => Promise<readonly Match[]>,
): Promise<memory.EngramRecord[]> {
  const store = rootStore.of?.(address) ?? rootStore;
  const request = parseArgument(memory.RecallIntent, query, 'the query of recall()');
  const stored = await ctx.step(
    'recall',
    async () => {
      // A user's export lists their queries.
      if (ctx.message.user !== undefined) noteStepInput(() => request);
      const matches = await search(store, callerFromContext(ctx, address), request).catch(
        rethrowMarkingStorage,
      );
      return matches.map(({ id, confidence }) =>
        confidence === undefined ? id : { id, confidence },
      );
    },
    { ledger: true, identify: () => canonicalJson(request), isReadOnly: true },
  );
  const matches = stored.map((match): Match => (typeof match === 'string' ? { id: match } : match));

  // The step may have run on another node, so this replica may not have the memories yet.
  if (store.catchUp !== undefined && matches.some(({ id }) => store.read(id) === null)) {
    await awaitOwnIo(ctx, store.catchUp(ctx.signal));
  }
  const found = matches.flatMap(({ id, confidence }) => {
    const record = store.read(id);
    return record === null ? [] : { ...record, confidence: confidence ?? record.confidence };
  });
  return request.tags === undefined ? found : found.map((record) => withValuesFrom(found, record));
}

/**
 * An entry is `contested` if other entries disagree with it, and its `values` then lists all the
 * competing values. This keeps only the values that belong to an entry in `found`, so that a recall
 * by tags reveals nothing of the entries that it excluded.
 */
function withValuesFrom(
  found: readonly memory.EngramRecord[],
  record: memory.EngramRecord,
): memory.EngramRecord {
  const isFound = (value: string): boolean =>
    found.some(({ object, text }) => value === text || value === `${object}: ${text}`);
  return record.contested ? { ...record, values: record.values.filter(isFound) } : record;
}

export function memoryAgent(rootStore: RecallStore): Agent {
  return agent(
    MEMORY_AGENT,
    { inputs: [Learn], concurrency: 64, maxAttempts: 20 },
    async ({ author, key }, ctx) => {
      const store = rootStore.of?.(author) ?? rootStore;
      await ctx.step(
        'learn',
        () =>
          store
            .learn(
              store.pending.get(key).then(withoutUser),
              callerFromContext(ctx, author),
              ctx.message.time,
            )
            .catch(rethrowMarkingStorage),
        { ledger: true },
      );
      await ctx.busy(store.pending.remove(key));
    },
  );
}

function isMisnamedCollective(scope = ''): boolean {
  const isFederation = /~[\da-f]{16}$/.test(baseScopeName(scope));
  return scope.startsWith('collective') && !isNamedCollective(scope) && !isFederation;
}

function withoutUser(pending: PendingLearn): memory.LearnRequest {
  const { user: _, ...request } = pending;
  return request;
}

export function callerFromContext(
  { message, idempotencyKey, signal }: Pick<AgentContext, 'message' | 'idempotencyKey' | 'signal'>,
  address: string,
): Caller {
  return {
    agent: address,
    userKey: message.user,
    correlation: message.correlation,
    idempotencyKey,
    signal,
  };
}

/**
 * Rethrows an error. A full disk or a failing store is marked as a storage failure, which does not
 * use up one of the message's attempts.
 */
function rethrowMarkingStorage(error: unknown): never {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (STORAGE_CODES.has((cause as NodeJS.ErrnoException).code)) {
      throw asStorageFailure(error as Error);
    }
  }
  throw error;
}

function parseArgument<T>(contract: Contract<T>, value: unknown, what: string): T {
  refuseUndefinedUser(what, value);
  return acceptPayload(typeof value === 'string' ? { text: value } : value, what, contract) as T;
}
