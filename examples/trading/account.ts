/** Cash and positions, and how a trade changes them. */
import { formatDecimal, parseDecimal } from './decimal.ts';

export interface Account {
  readonly cash: string;
  readonly positions: readonly { readonly symbol: string; readonly size: string }[];
}

interface Trade {
  readonly symbol: string;
  readonly side: 'BUY' | 'SELL';
  readonly size: string;
  readonly value: string;
  readonly fee: string;
}

export const OPENING_ACCOUNT: Account = { cash: '1000000', positions: [] };

export function sizeOf({ positions }: Account, symbol: string): string {
  return positions.find((position) => position.symbol === symbol)?.size ?? '0';
}

export function afterTrade(account: Account, { symbol, side, size, value, fee }: Trade): Account {
  const sign = side === 'BUY' ? 1n : -1n;
  const held = parseDecimal(sizeOf(account, symbol)) + sign * parseDecimal(size);
  const others = account.positions.filter((position) => position.symbol !== symbol);
  return {
    cash: formatDecimal(
      parseDecimal(account.cash) - sign * parseDecimal(value) - parseDecimal(fee),
    ),
    positions: held === 0n ? others : [...others, { symbol, size: formatDecimal(held) }],
  };
}
