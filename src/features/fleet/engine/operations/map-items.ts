/**
 * Identifies the operations of the items of `ctx.map`, in one run of a handler. Each item is a
 * small handler of its own, with its own sequence of operations, which the step log finds by the
 * item's *path*: the path of its map, followed by a hash of its key. Nothing here depends on the
 * order in which items start or end.
 *
 * The log stores these operations at positions from `ITEMS` on, so that they do not shift those of
 * the handler itself.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { InvalidOptionError, sha256Hex } from '../../../../core/kernel/index.ts';
import {
  type EndedEntry,
  isNumbered,
  ITEM_COMPENSATIONS,
  type ItemPosition,
  ITEMS,
  type LoggedOperation,
  type Operation,
  type OperationKind,
  pathOfMap,
  RACES,
  type StepLog,
} from '../core/index.ts';
import { asFinal } from '../failures.ts';
import { OperationOrder } from '../execution/operation-order.ts';

const HASH_CHARS = 20;

/** The marker in the step log of a message whose tool calls have a `ToolScope`. */
export const TOOL_KEYS = 'skein: tool keys';

/**
 * A model's tool call. Like an item, it has its own idempotency keys, but its operations are stored
 * with those around it.
 */
export interface ToolScope extends Pick<MapItem, 'items' | 'id' | 'draws'> {
  readonly item: MapItem | undefined;
  readonly branch: string;
  /** The tool's name. In a key it replaces `stepName`, which has the provider's call id. */
  readonly name: string;
  readonly stepName: string;
  /** Resolves once `id` is durable, or the run has ended. */
  readonly stored: Promise<void>;
}

export interface MapItem {
  readonly items: MapItems;
  readonly parent: MapItem | undefined;
  readonly key: string;
  readonly path: string;
  /**
   * Stands for the item in idempotency keys. Unlike `path`, it does not change if the handler gets
   * other operations.
   */
  readonly id: string;
  readonly order: OperationOrder;
  /**
   * The positions in the step log of the operations that it has started, by their index in the
   * item.
   */
  readonly claimed: Map<number, number>;
  /** The failed operations that it has received since it last started one. */
  failures: EndedEntry[];
  /** The number of its open operations and running maps. */
  open: number;
  isRunning: boolean;
  /** The handler's count of received results when this item last received one. */
  deliveries: number;
  draws: number;
  compensations: number;
}

/** The operations that earlier runs have stored for one item, by their index in it. */
interface ItemLog {
  readonly operations: Map<number, LoggedOperation>;
  extent: number;
  hasNumbered: boolean;
}

/**
 * `isBound` is set during a call of the item's own context. Otherwise the item's function is
 * running.
 */
const scopes = new AsyncLocalStorage<{ readonly item: MapItem; readonly isBound: boolean }>();
const toolScopes = new AsyncLocalStorage<ToolScope>();
const NO_LOG: ItemLog = { operations: new Map(), extent: 0, hasNumbered: false };

export class MapItems {
  /** The stored operations of items that this run has not started yet. */
  readonly unclaimed: Set<LoggedOperation> = new Set();
  readonly #log: StepLog;
  readonly #handlerOrder: OperationOrder;
  /** By item path. */
  readonly #logs = new Map<string, ItemLog>();
  /**
   * By the path of a map: the paths of its items that have stored operations, in the order in which
   * they first stored one.
   */
  readonly #storedItems = new Map<string, string[]>();
  /** By item path and index: the positions of the compensations that have started. */
  readonly #compensations = new Map<string, number>();
  /**
   * The running items that have no open operation, and so wait for something that Skein cannot see.
   */
  readonly #busy = new Set<MapItem>();
  /** The number of maps, by item path and scope. */
  readonly #mapCounts = new Map<string, number>();
  #next = ITEMS;
  #nextCompensation = ITEM_COMPENSATIONS;

  /** Create it once the stored entries of `log` are loaded. */
  constructor(log: StepLog, handlerOrder: OperationOrder) {
    this.#log = log;
    this.#handlerOrder = handlerOrder;
    // A step that has streamed chunks keeps its position, even if nothing else of it is stored.
    for (const at of log.written.keys()) if (at < RACES) this.#next = Math.max(this.#next, at + 1);
    for (const logged of log.operations.values()) {
      if (logged.kind === 'map') this.countMap(logged);
      if (logged.item !== undefined) this.#load(logged, logged.item);
    }
  }

  /** The item whose context was called, or undefined for the handler's own. */
  get current(): MapItem | undefined {
    const scope = scopes.getStore();
    return scope?.isBound === true && scope.item.items === this ? scope.item : undefined;
  }

  /** The item whose function is running, whichever context it has called. */
  get running(): MapItem | undefined {
    const item = scopes.getStore()?.item;
    return item?.items === this ? item : undefined;
  }

  /** The tool call that is running, unless the caller is in an item of one of its maps. */
  get tool(): ToolScope | undefined {
    const tool = toolScopes.getStore();
    return tool?.items === this && tool.item === this.running ? tool : undefined;
  }

  get hasBusyItem(): boolean {
    return this.#busy.size > 0;
  }

  /**
   * Throws if an item has called a context that is not its own, because that operation would depend
   * on the order of the items.
   */
  rejectOuterContext(method: string): void {
    const scope = scopes.getStore();
    if (scope?.isBound !== false || scope.item.items !== this) return;
    throw asFinal(
      new InvalidOptionError(
        `${method} was called on an outer context inside the item ${JSON.stringify(scope.item.key)} of ctx.map: use the item's own, as in ctx.map(items, { key }, (item, ctx) => ...)`,
      ),
    );
  }

  /** Returns the number of a new map among those of its tool call, its item or the handler. */
  countMap({ item, scope = '' }: Operation): number {
    const path = `${item?.path ?? ''} ${this.#log.patches.has(TOOL_KEYS) ? scope : ''}`;
    const count = this.#mapCounts.get(path) ?? 0;
    this.#mapCounts.set(path, count + 1);
    return count;
  }

  create(parent: MapItem | undefined, mapNumber: number, key: string, path: string): MapItem {
    const id = shortHash(JSON.stringify([(this.tool ?? parent)?.id ?? '', mapNumber, key]));
    const claimed = new Map<number, number>();
    const order = new OperationOrder(this.#logs.get(path) ?? NO_LOG, claimed, this.#handlerOrder);
    const counts = { open: 0, deliveries: 0, draws: 0, compensations: 0 };
    return {
      items: this,
      parent,
      key,
      path,
      id,
      order,
      claimed,
      failures: [],
      isRunning: true,
      ...counts,
    };
  }

  /** Assigns a position to the next operation of an item. */
  place(
    item: MapItem,
    kind: OperationKind,
    name: string,
    tag?: string,
    readHash?: string,
  ): Operation {
    const placed = item.order.place(kind, name, null, tag, readHash);
    const logged = this.#logs.get(item.path)?.operations.get(placed.at);
    const at = logged?.at ?? this.#next++;
    if (logged !== undefined) this.unclaimed.delete(logged);
    item.claimed.set(placed.at, at);
    return { ...placed, at, item: { path: item.path, index: placed.at } };
  }

  placeCompensation({ path }: MapItem, index: number): Pick<Operation, 'at' | 'item'> {
    return {
      at: this.#compensations.get(`${path} ${index}`) ?? this.#nextCompensation++,
      item: { path, index },
    };
  }

  /**
   * Changes the count of an item's open operations. Also call it, with 0, when the item starts and
   * ends.
   */
  countOpen(item: MapItem, change: number): void {
    item.open += change;
    this.#busy[item.open === 0 && item.isRunning ? 'add' : 'delete'](item);
  }

  storedItems(mapPath: string): readonly string[] {
    return this.#storedItems.get(mapPath) ?? [];
  }

  /**
   * Disregards what is stored for an item that is no longer in its list, and returns those of its
   * operations that are open.
   */
  drop(path: string): LoggedOperation[] {
    return [...(this.#logs.get(path)?.operations.values() ?? [])].flatMap((logged) => {
      this.unclaimed.delete(logged);
      this.#log.undelivered.delete(logged.at);
      this.#log.undelivered.delete(RACES + logged.at);
      if (logged.kind === 'map') {
        return this.storedItems(pathOfMap(logged)).flatMap((inner) => this.drop(inner));
      }
      return logged.state === 'begun' || logged.state === 'paused' ? [logged] : [];
    });
  }

  #load(logged: LoggedOperation, { path, index }: ItemPosition): void {
    if (logged.at >= ITEM_COMPENSATIONS) {
      this.#nextCompensation = Math.max(this.#nextCompensation, logged.at + 1);
      return void this.#compensations.set(`${path} ${index}`, logged.at);
    }

    let log = this.#logs.get(path);
    if (log === undefined) {
      this.#logs.set(path, (log = { operations: new Map(), extent: 0, hasNumbered: false }));
      const mapPath = path.slice(0, -HASH_CHARS);
      if (this.#storedItems.get(mapPath)?.push(path) === undefined) {
        this.#storedItems.set(mapPath, [path]);
      }
    }

    log.operations.set(index, logged);
    log.extent = Math.max(log.extent, index + 1);
    log.hasNumbered ||= isNumbered(logged);
    this.unclaimed.add(logged);
    this.#next = Math.max(this.#next, logged.at + 1);
  }
}

export function itemPath(mapPath: string, key: string): string {
  return mapPath + shortHash(JSON.stringify(key));
}

/** Calls the function of an item. */
export function runInItem<T>(item: MapItem, run: () => T): T {
  return scopes.run({ item, isBound: false }, run);
}

export function runInTool<T>(tool: ToolScope | undefined, run: () => T): T {
  return tool === undefined ? run() : toolScopes.run(tool, run);
}

/**
 * Stands for a branch of a tool call in keys. It omits the branch of the call itself, which is its
 * position in the model's response.
 */
export function placeInTool(tool: ToolScope, branch: string | null): string {
  const path = branch && tool.item === undefined ? `.${branch}` : '';
  return `t${tool.id}${path.endsWith(`.${tool.branch}`) ? path.slice(0, -tool.branch.length - 1) : path}`;
}

/**
 * Calls a method of an item's context. Inside an item that is nested in it, the call stays unbound,
 * so that it is refused.
 */
function callOnItem<T>(item: MapItem, call: () => T): T {
  let outer = scopes.getStore()?.item.parent;
  while (outer !== undefined && outer !== item) outer = outer.parent;
  return outer === item ? call() : scopes.run({ item, isBound: true }, call);
}

/** Copies the fields of a context, with methods that act for the item. */
export function bindToItem<T extends object>(fields: T, item: MapItem): T {
  const bind = (field: unknown): unknown =>
    typeof field === 'function'
      ? (...args: unknown[]): unknown => callOnItem(item, () => field(...args))
      : field;
  return Object.fromEntries(
    Object.entries(fields).map(([name, field]) => [name, bind(field)]),
  ) as T;
}

function shortHash(text: string): string {
  return sha256Hex(text).slice(0, HASH_CHARS);
}
