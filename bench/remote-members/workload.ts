/** What the processes of the `remote-members` benchmark share. */

export const SWITCH = 'bench.intent.switch.v1';
export const VOTE = 'bench.intent.vote.v1';

/**
 * `BENCH_SOURCE=1` runs the source instead of the build, so that a profile needs no compilation.
 */
export const USES_SOURCE = process.env.BENCH_SOURCE === '1';

export function load<T>(module: string): Promise<T> {
  return import(
    new URL(USES_SOURCE ? `../../src/${module}.ts` : `../../dist/${module}.js`, import.meta.url)
      .href
  ) as Promise<T>;
}

/** The machine's monotonic clock, which all processes share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

export interface NodeSettings {
  readonly node: string;
  readonly home: string;
  readonly store: string;
  readonly nats: string;
  /** The node's clock minus the machine's monotonic one. */
  readonly clockMs: number;
}

/** Answers the requests of the parent process, one at a time. */
export function serveOrders(orders: Readonly<Record<string, (argument: never) => unknown>>): void {
  process.on('message', ({ order, argument }: { order: string; argument: never }) => {
    void Promise.resolve(orders[order]!(argument)).then((value) => process.send!(value ?? null));
  });
  process.on('disconnect', () => process.exit());
  process.send!('ready');
}
