/** Holds the resources of one shard's instances on one node, and gives a handler its instance. */
import { errorMessage, TimeoutError } from '../../../core/kernel/index.ts';
import type { Agent, AgentRuntime, FlowServices, RunIo } from '../engine/index.ts';
import type { AgentPayload, RunOutcome } from '../engine/core/index.ts';
import type { InstanceOptions, ShardInstance } from './instance-types.ts';

const START_MS_MAX = 600_000; // also without a time limit, because closing waits for a start

export type InvokeHandler = (
  payload: AgentPayload,
  io: RunIo,
  flow?: FlowServices,
) => Promise<RunOutcome>;

/** Sets `ctx.instance`. An outer wrapper overrides an inner one. */
export function withInstance(run: Agent['run'], instance: ShardInstance): InvokeHandler {
  return (payload, io, flow) =>
    flow === undefined
      ? run(payload, { instance, ...io })
      : run(payload, io, { instance, ...flow });
}

interface Opened {
  readonly resource: Promise<unknown>;
  /** The open partitions of this node that have used it. */
  readonly users: Set<AgentRuntime>;
}

export class Resources {
  /** The instances whose handlers should continue on another. */
  readonly retiring: Set<string> = new Set();
  readonly #hooks: Pick<InstanceOptions, 'start' | 'stop'>;
  readonly #timeoutMs: number;
  readonly #opened = new Map<string, Opened>();
  readonly #runtimes = new WeakSet<AgentRuntime>();

  constructor(hooks: Pick<InstanceOptions, 'start' | 'stop'>, timeoutMs: number) {
    this.#hooks = hooks;
    this.#timeoutMs = Math.min(timeoutMs, START_MS_MAX);
  }

  /**
   * Returns the instance's resource, and starts it if this node has none. After a failed start, the
   * next call tries again.
   */
  open(name: string, runtime: AgentRuntime): Promise<unknown> {
    if (!this.#runtimes.has(runtime)) runtime.onClose(() => this.#leave(runtime));
    this.#runtimes.add(runtime);
    const opened = this.#opened.get(name) ?? this.#start(name);
    opened.users.add(runtime);
    return opened.resource;
  }

  /** Stops the instance's resource, if this node has one. Never rejects. */
  async close(name: string): Promise<void> {
    const opened = this.#opened.get(name);
    this.#opened.delete(name);
    await opened?.resource.then(
      (resource) => this.#stop(name, resource),
      () => {}, // it never started
    );
  }

  #start(name: string): Opened {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const opened = { resource: promise, users: new Set<AgentRuntime>() };
    this.#opened.set(name, opened);
    let hasFailed = false;
    const fail = (error: unknown): void => {
      hasFailed = true;
      if (this.#opened.get(name) === opened) this.#opened.delete(name);
      reject(error);
    };
    const lost = (): void => {
      if (this.#opened.get(name) === opened) void this.close(name);
    };
    const timeOut = (): void =>
      fail(new TimeoutError(`the instance ${name} did not start within ${this.#timeoutMs} ms`));
    const timer = setTimeout(timeOut, this.#timeoutMs).unref();
    void Promise.resolve()
      .then(() => this.#hooks.start?.({ name, lost }))
      .then((resource) => (hasFailed ? this.#stop(name, resource) : resolve(resource)), fail)
      .finally(() => clearTimeout(timer));
    return opened;
  }

  async #stop(name: string, resource: unknown): Promise<void> {
    try {
      await this.#hooks.stop?.(resource, { name });
    } catch (error) {
      process.emitWarning(
        `the stop hook of the instance ${name} threw: ${errorMessage(error)}`,
        'SkeinWarning',
      );
    }
  }

  async #leave(runtime: AgentRuntime): Promise<void> {
    const unused = [...this.#opened].filter(
      ([, { users }]) => users.delete(runtime) && users.size === 0,
    );
    await Promise.all(unused.map(([name]) => this.close(name)));
  }
}
