/** The ports of a node's mesh service: how it reaches the other nodes and the root, and where a root stores its operations. */
import type { Json } from '../../../kernel/index.ts';

/** An embedded fleet is a single node that is always the root. */
export interface MeshLink {
  /** The node's name; null in an embedded fleet. */
  readonly node: string | null;
  /** The address of this node. It is new after a restart. */
  readonly id: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Called once, when the mesh is first used. Again only if it rejected. */
  start(handlers: LinkHandlers): Promise<void>;
  /** One way, at most once, in order, of any size. `to` may be `id`. Never delivers before it has returned. */
  send(to: string, message: unknown): void;
  /** Runs `Root.answer`, wherever the root is. Repeats the request across a failover, so it may run more than once. */
  askRoot(request: unknown, signal?: AbortSignal): Promise<unknown>;
  /** Runs `LinkHandlers.onRequest` on a node, at most once. Aborting `signal` should abort the signal that the handler got. */
  askNode(id: string, request: unknown, signal?: AbortSignal): Promise<unknown>;
  /** Whether the node may act at this instant. Asked before `prepare` and before `commit`. */
  hasLease(): boolean;
  close(): Promise<void>;
}

export interface LinkHandlers {
  onMessage(from: string, message: unknown): void;
  /** Call it at the start, and whenever the root or the set of live nodes changes. */
  onView(view: MeshView): void;
  onRequest(request: unknown, signal: AbortSignal): Promise<unknown>;
  /** Makes this node the root, which first recovers the unfinished operations of `store`. Call it before the `onView` that says so. */
  lead(store: OperationStore, term: number): Promise<Root>;
}

export interface MeshView {
  /** `term` grows with each new root. */
  readonly root: { readonly id: string; readonly term: number } | null;
  readonly nodes: readonly { readonly id: string; readonly name: string | null }[];
}

export interface Root {
  /** Requests and answers are JSON. Rejects with `ClosedError` once the root is closed. */
  answer(request: unknown, signal: AbortSignal): Promise<unknown>;
  /** Call it when the node stops being the root. Does not close the store. */
  close(): void;
}

/** Only one root writes at a time: a store rejects the writes of a root that has been replaced. */
export interface OperationStore {
  /** The records of the operations that have no result yet. */
  unfinished(): Promise<readonly Json[]>;
  /** The latest record of an operation, or null. */
  get(id: string): Promise<Json | null>;
  /** Replaces an operation's record, and appends `entry` to the ledger in the same transaction. Resolves once both are durable. */
  put(id: string, record: Json, how: { readonly isFinished: boolean; readonly entry?: Json }): Promise<void>;
}
