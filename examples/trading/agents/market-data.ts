/**
 * Cleans the feed, so that every later stage sees each session once, in date order, with one bar
 * for each symbol.
 */
import { agent, NonRetryableError } from 'skein/fleet';
import { Bars, Session } from '../contracts.ts';
import { isHedge } from '../hedge.ts';

export const marketData = agent(
  'market-data',
  { inputs: [Session], outputs: [Bars], order: 'all', state: '' },
  ({ date, bars }, { state: lastDate, setState, emit }) => {
    if (date <= lastDate) return;
    const reserved = bars.find(({ symbol }) => isHedge(symbol));
    if (reserved !== undefined) {
      throw new NonRetryableError(
        `the symbol ${reserved.symbol} is reserved for a hedge. Rename it`,
      );
    }
    setState(date);
    emit(Bars, { date, bars: [...new Map(bars.map((bar) => [bar.symbol, bar])).values()] });
  },
);
