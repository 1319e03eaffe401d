/** How the built-in contracts name the desk's symbols and orders. */
import { createHash } from 'node:crypto';
import { isHedge, underlying } from './hedge.ts';

const HEDGE_TICKER_SUFFIX = ':HEDGE';

/**
 * The contracts accept only exchange notation, so any other symbol becomes its letters and digits,
 * and a hash.
 */
export function tickerOf(symbol: string): string {
  if (isHedge(symbol)) return tickerOf(underlying(symbol)) + HEDGE_TICKER_SUFFIX;
  if (/^[A-Z0-9][A-Z0-9_./-]{0,23}$/.test(symbol)) return symbol;

  const letters = symbol.toUpperCase().replaceAll(/[^A-Z0-9]/g, '');
  const hash = createHash('sha256').update(symbol).digest('hex').toUpperCase();
  return `${letters.slice(0, 20) || 'X'}:${hash.slice(0, 12)}`;
}

export function isHedgeTicker(ticker: string): boolean {
  return ticker.endsWith(HEDGE_TICKER_SUFFIX);
}

/** The idempotency key of an order, and of its allocation, risk context and fill. */
export function orderId(decidedOn: string, symbol: string): string {
  return `${decidedOn}/${symbol}`;
}

export function decisionDate(id: string): string {
  return id.slice(0, id.indexOf('/'));
}

/** The signal that tells the portfolio that nothing more will happen to an order. */
export function settledSignal(id: string): string {
  return `settled ${id}`;
}
