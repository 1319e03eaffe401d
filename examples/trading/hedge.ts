/**
 * Each symbol has a hedge instrument: a contract that follows its price and, unlike the symbol, may
 * be sold short.
 */
export const HEDGE_SUFFIX = ':hedge';

export function isHedge(symbol: string): boolean {
  return symbol.endsWith(HEDGE_SUFFIX);
}

/** The symbol whose price an instrument has. */
export function underlying(symbol: string): string {
  return isHedge(symbol) ? symbol.slice(0, -HEDGE_SUFFIX.length) : symbol;
}
