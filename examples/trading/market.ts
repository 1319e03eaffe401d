/** A day on the market that never was: prices drawn from a seed, the same for the same seed. Its instruments are those of the paper venue. */
import { createHash } from 'node:crypto';
import { amount, type Amount, floorTo } from './decimal.ts';

export interface Instrument {
  /** As the venue writes it. */
  readonly symbol: string;
  readonly base: string;
  readonly opens: Amount;
  /** Prices are whole numbers of these. */
  readonly tick: Amount;
  /** Sizes too. */
  readonly lot: Amount;
}

const instrument = (base: string, opens: string, tick: string, lot: string): Instrument => {
  return { symbol: `${base}USDT`, base, opens: amount(opens), tick: amount(tick), lot: amount(lot) };
};
export const INSTRUMENTS: readonly Instrument[] = [
  instrument('BTC', '61250', '0.01', '0.01'),
  instrument('PAXG', '2310.5', '0.01', '0.01'),
  instrument('EUR', '1.084', '0.0001', '1'),
];
export const instrumentOf = (symbol: string): Instrument => {
  const found = INSTRUMENTS.find((one) => one.symbol === symbol);
  if (found === undefined) throw new Error(`unknown symbol ${symbol}`);
  return found;
};

/** 0 to 999,999, always the same for the same words. */
export function drawn(...words: readonly (string | number)[]): number {
  return createHash('sha256').update(words.join('\n')).digest().readUInt32BE(0) % 1_000_000;
}

/** Each next price: trends that last some twenty steps, and noise. */
export function* prices(seed: string, { symbol, opens, tick }: Instrument): Generator<Amount, never> {
  let price = opens;
  for (let step = 0; ; step++) {
    yield price;
    const trend = drawn(seed, symbol, 'trend', Math.floor(step / 20)) - 500_000;
    const noise = drawn(seed, symbol, 'noise', step) - 500_000;
    // Millionths of the price: 400 at most for the trend, 300 for the noise.
    const change = BigInt(Math.trunc((trend * 8 + noise * 6) / 10_000));
    price = floorTo(price + (price * change) / 1_000_000n, tick);
  }
}
