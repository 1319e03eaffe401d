/**
 * Wraps a `Session` of the SDK so that its reads and writes are steps. A replay then gets the
 * history as it was, and adds nothing twice. A session is identified by its id, and never by its
 * contents. Only a new object with another id, which is what a handler creates in each replay, gets
 * the stored writes again.
 */
import { awaitOwnIo } from '../../engine/execution/context-services.ts';
import { isDeepStrictEqual } from 'node:util';
import type {
  AgentInputItem,
  OpenAIResponsesCompactionOwnershipAwareSession,
  RunContext,
  Session,
} from '@openai/agents';
import { NonRetryableError } from '../../engine/definition/agent.ts';
import { isShared } from '../context-changes.ts';
import { toModelUsage } from './model.ts';
import type { RunScope } from './scope.ts';
import { sdk } from './sdk.ts';

const WRITES = [
  'addItems',
  'applyHistoryMutations',
  'applyHistoryTransaction',
  'clearSession',
  'popItem',
  'replaceHistoryWithCompaction',
] as const;

type CompactingSession = OpenAIResponsesCompactionOwnershipAwareSession;
type Method = (...args: never[]) => unknown;

/**
 * For each session object: the first run of a handler that has used it, and whether it differs from
 * the session of the stored writes.
 */
const firstUses = new WeakMap<Session, { readonly run: WeakRef<object>; isNew?: boolean }>();

export function durableSession(
  { ctx, calls }: RunScope,
  session: Session,
  runContext: RunContext,
): Session {
  const firstUse = firstUses.get(session) ?? { run: new WeakRef(ctx.message) };
  firstUses.set(session, firstUse);
  const compacting = session as CompactingSession;
  const contextArgument = (sdk().isRunContextAwareSession(session) ? [runContext] : []) as [];
  const readNow = async (): Promise<AgentInputItem[]> =>
    asJson(await session.getItems(undefined, ...contextArgument));
  const step = <T>(method: string, run: () => T): Promise<Awaited<T>> =>
    calls.step(`session ${method}`, undefined, run);

  const isOtherThan = async (storedId: string): Promise<boolean> => {
    if ((await session.getSessionId()) !== storedId) return true;
    if (session instanceof sdk().MemorySession) {
      // It may have been emptied on purpose, so it must not get the stored writes.
      const problem = `a replay got a new MemorySession with the id ${JSON.stringify(storedId)}, which lacks what the message wrote: omit sessionId if the handler creates the session, use a session that is stored, or accept the loss with shared(session)`;
      throw calls.failMessage(new NonRetryableError(problem));
    }
    return false;
  };
  const write = async <T>(
    method: string,
    run: () => T,
    repeat: (stored: Awaited<T>) => unknown = run,
  ): Promise<Awaited<T>> => {
    let hasRun = false;
    const { sessionId, result } = await step(method, async () => {
      hasRun = true;
      return { sessionId: await session.getSessionId(), result: await run() };
    });
    const catchUp = async (): Promise<void> => {
      if ((firstUse.isNew ??= await isOtherThan(sessionId))) await repeat(result);
    };
    // An object that was in use before is never new, although `clearSession` may have changed its
    // id.
    if (hasRun) {
      firstUse.isNew ??= false;
    } else if (firstUse.run.deref() === ctx.message && !isShared(session)) {
      await awaitOwnIo(ctx, catchUp());
    }
    return result;
  };

  // A compacting session hands out a token with each read, and compacts only if nobody else has
  // written since. A replayed read has no token, so one is taken later if the items are still the
  // same.
  let token: object | null | undefined;
  let tokenItems: AgentInputItem[] = [];
  const ownership = async (): Promise<object | null> => {
    if (token !== undefined) return token;
    const now = await compacting.getItemsWithCompactionOwnership(...contextArgument);
    return (token = isDeepStrictEqual(asJson(now.items), asJson(tokenItems))
      ? now.ownership
      : null);
  };
  let id: Promise<string> | undefined;

  const overrides: Partial<CompactingSession> = {
    getSessionId: () => (id ??= step('getSessionId', () => session.getSessionId())),
    getItems: (...args) => step('getItems', () => session.getItems(...args)),
    async getItemsWithCompactionOwnership(...args) {
      token = undefined;
      tokenItems = await step('getItems', async () => {
        const now = await compacting.getItemsWithCompactionOwnership(...args);
        token = now.ownership;
        return now.items;
      });
      return { items: tokenItems, ownership: {} };
    },
    addItemsWithCompactionOwnership: (items, given, ...rest) =>
      write('addItems', async () =>
        compacting.addItemsWithCompactionOwnership(items, given && (await ownership()), ...rest),
      ),
    async runCompaction(args, context, given, exchange) {
      const compact = async (): Promise<{ usage: object; items: AgentInputItem[] } | null> => {
        const spend = await calls.meter(
          String(Reflect.get(session, 'model') ?? 'compaction'),
          tokenItems,
        );
        const result = await compacting.runCompaction(
          args,
          context,
          given && (await ownership()),
          exchange,
        );
        if (result == null) return null;
        spend(toModelUsage(result.usage));
        return { usage: asJson(result.usage), items: await readNow() };
      };
      const stored = await write('runCompaction', compact, async (result) => {
        if (result === null) return;
        await session.clearSession(...contextArgument);
        await session.addItems(result.items, ...contextArgument);
      });
      return stored && { usage: new (sdk().RequestUsage)(stored.usage) };
    },
  };
  return new Proxy(session, {
    get(_, key) {
      const value: unknown = Reflect.get(session, key);
      if (typeof value !== 'function') return value;
      if (Object.hasOwn(overrides, key)) return Reflect.get(overrides, key) as unknown;
      const bound = (value as Method).bind(session);
      const method = WRITES.find((name) => name === key);
      return method === undefined
        ? bound
        : (...args: never[]) => write(method, () => bound(...args));
    },
  });
}

function asJson<T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}
