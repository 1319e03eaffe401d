/** Syncs two memories of this process over a pair of streams. */
import { duplexPair, Transform } from 'node:stream';
import { sharing, syncOverStream } from '../../../src/entry/index.ts';

/**
 * Replicas of one agent pair, unless `pair` is false. `cutAfter`: the connection breaks once the
 * asking side has received this many bytes.
 */
export async function syncPair(
  asks,
  serves,
  { hooks = {}, offers = sharing, cutAfter = Infinity, pair = asks.agent === serves.agent } = {},
) {
  const [near, far] = duplexPair();
  let passed = 0;
  const readable = new Transform({
    transform(chunk, _, done) {
      passed += chunk.length;
      if (passed <= cutAfter) return done(null, chunk);
      readable.destroy();
      far.destroy();
    },
  });
  const serving = syncOverStream(
    { readable: far, writable: far },
    serves,
    offers(serves),
    'serves',
    { pair },
  );
  const asking = syncOverStream(
    { readable: near.pipe(readable), writable: near },
    asks,
    offers(asks),
    'asks',
    {
      pair,
      ...hooks,
    },
  );
  // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
  const [result] = await Promise.all([asking, serving]).finally(() =>
    Promise.allSettled([asking, serving]),
  );
  return result;
}

/**
 * Runs `body` with the clock set back by `days`; its argument lets days pass. A store records real
 * commit times and its host never runs behind them, so only a memory's first opening is in the
 * past.
 */
export async function inThePast(days, body) {
  const { now } = Date;
  let behind = days;
  Date.now = () => now() - behind * 86_400_000;
  try {
    return await body((passing) => void (behind -= passing));
  } finally {
    Date.now = now;
  }
}
