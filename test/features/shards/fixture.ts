/** A state directory for each test, and shards in it that are closed afterwards. */
import { basename, join } from 'node:path';
import { afterEach, beforeEach } from 'vitest';
import { openShard, type Shard, type ShardOptions } from '../../../src/features/shards/index.ts';
import { LEDGER_KINDS, readLedgerKind } from '../../../src/core/protocol/ledger.ts';
import { readEntries } from '../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export const TIMING = { beatMs: 50, leaseMs: 3000, offerMs: 100, drainMs: 1500 };

export function useShards() {
  let open: Shard[] = [];
  const fixture = {
    home: '',
    async shard(this: void, name: string, options: Partial<ShardOptions> = {}): Promise<Shard> {
      const opened = await openShard({ home: fixture.home, name, timing: TIMING, growth: { helpersMax: 0 }, ...options });
      open.push(opened);
      return opened;
    },
    /** The bodies of the decisions in a shard's ledger. */
    decisions({ address }: Shard): Record<string, unknown>[] {
      const entries = readEntries(join(fixture.home, 'hosts', basename(address), 'store.db'));
      return entries
        .filter(({ header }) => readLedgerKind(header, 0) === LEDGER_KINDS.decision)
        .map(({ body }) => JSON.parse(new TextDecoder().decode(body)));
    },
  };
  beforeEach(() => {
    fixture.home = join(temporaryDirectory('shards'), '.skein');
    open = [];
  });
  afterEach(async () => {
    await Promise.all(open.map((each) => each.close()));
  });
  return fixture;
}

/** Resolves when the signal aborts. */
export function aborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener('abort', resolve));
}
