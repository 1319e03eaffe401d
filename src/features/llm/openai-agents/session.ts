/**
 * Wraps a `Session` of the SDK so that its reads and writes are steps. A replay then gets the history as it was, and adds nothing
 * twice. A session that lives in the handler's memory is new in each replay, so it does get the stored writes again.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AgentInputItem, OpenAIResponsesCompactionOwnershipAwareSession, RunContext, Session } from '@openai/agents';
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

/** What one run of a handler knows about a session. */
interface History {
  /** The items that the message first read. */
  first?: AgentInputItem[];
  /** Whether the session lacks what earlier runs of the handler wrote. */
  isReset?: boolean;
}

const histories = new WeakMap<object, WeakMap<Session, History>>();

export function durableSession({ ctx, calls }: RunScope, session: Session, runContext: RunContext): Session {
  const known = histories.get(ctx) ?? new WeakMap<Session, History>();
  const history = known.get(session) ?? {};
  histories.set(ctx, known.set(session, history));
  const compacting = session as CompactingSession;
  const contextArgument = (sdk().isRunContextAwareSession(session) ? [runContext] : []) as [];
  const readNow = async (): Promise<AgentInputItem[]> => asJson(await session.getItems(undefined, ...contextArgument));
  const step = <T>(method: string, run: () => T): Promise<Awaited<T>> => calls.step(`session ${method}`, undefined, run);

  const read = async (run: () => Promise<AgentInputItem[]>, isWhole: boolean): Promise<AgentInputItem[]> => {
    const items = await step('getItems', run);
    if (isWhole) history.first ??= asJson(items);
    return items;
  };
  const write = async <T>(method: string, run: () => T, repeat: (stored: Awaited<T>) => unknown = run): Promise<Awaited<T>> => {
    let hasRun = false;
    const stored = await step(method, () => ((hasRun = true), run()));
    const catchUp = async (): Promise<void> => {
      history.isReset ??= await readNow().then((items) => items.length === 0 || isDeepStrictEqual(items, history.first));
      if (history.isReset) await repeat(stored);
    };
    if (!hasRun && history.isReset !== false) await ctx.busy(catchUp());
    return stored;
  };

  // A compacting session hands out a token with each read, and compacts only if nobody else has written since. A replayed read
  // has no token, so one is taken later if the items are still the same.
  let token: object | null | undefined;
  let tokenItems: AgentInputItem[] = [];
  const ownership = async (): Promise<object | null> => {
    if (token !== undefined) return token;
    const now = await compacting.getItemsWithCompactionOwnership(...contextArgument);
    return (token = isDeepStrictEqual(asJson(now.items), asJson(tokenItems)) ? now.ownership : null);
  };
  let id: Promise<string> | undefined;

  const overrides: Partial<CompactingSession> = {
    getSessionId: () => (id ??= step('getSessionId', () => session.getSessionId())),
    getItems: (...args) => read(() => session.getItems(...args), args[0] === undefined),
    async getItemsWithCompactionOwnership(...args) {
      token = undefined;
      tokenItems = await read(async () => {
        const now = await compacting.getItemsWithCompactionOwnership(...args);
        token = now.ownership;
        return now.items;
      }, true);
      return { items: tokenItems, ownership: {} };
    },
    addItemsWithCompactionOwnership: (items, given, ...rest) =>
      write('addItems', async () => compacting.addItemsWithCompactionOwnership(items, given && (await ownership()), ...rest)),
    async runCompaction(args, context, given, exchange) {
      const compact = async (): Promise<{ usage: object; items: AgentInputItem[] } | null> => {
        const spend = calls.meter(String(Reflect.get(session, 'model') ?? 'compaction'));
        const result = await compacting.runCompaction(args, context, given && (await ownership()), exchange);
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
      return method === undefined ? bound : (...args: never[]) => write(method, () => bound(...args));
    },
  });
}

function asJson<T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}
