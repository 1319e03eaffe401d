/**
 * Decides for each symbol whether to hold it, and announces each change as an opportunity. A LinUCB
 * bandit learns which of three rules suits the state of the market, and an event-window rule
 * detects a sell-off.
 */
import type { trading } from 'skein';
import { agent, defineFlag } from 'skein/fleet';
import { linUcb, windowRules } from 'skein/decide';
import { type Bar, Bars, Opportunity, type Quote, Quotes } from '../contracts.ts';
import { toDecimal } from '../decimal.ts';
import { tickerOf } from '../identifiers.ts';

export const SelloffExit = defineFlag('selloff-exit', {
  default: true,
  description: 'Sell a symbol while it falls fast',
});

const selloff = windowRules({
  selloff: {
    aggregate: 'count',
    where: (change: number) => change < -0.02,
    withinMs: 21 * 86_400_000,
    above: 2,
  },
});
const bandit = linUcb({ arms: ['hold', 'trend', 'cash'], features: 3, alpha: 0.5 });
/** A rule is followed for this many sessions, and then rewarded with what it earned. */
const TERM = 20;

interface Track {
  readonly symbol: string;
  readonly close: number;
  /**
   * Exponential moving averages: of the price over 20 and 100 sessions, and of the squared return
   * over 30.
   */
  readonly fast: number;
  readonly slow: number;
  readonly variance: number;
  readonly learned: typeof bandit.initial;
  readonly falls: typeof selloff.initial;
  /** Whether the last opportunity said to hold the symbol. */
  readonly announced: boolean;
  readonly term: {
    readonly rule: ReturnType<typeof bandit.choose>['arm'];
    readonly context: readonly number[];
    readonly age: number;
    readonly earned: number;
  };
}

const initial: { tracks: readonly Track[] } = { tracks: [] };

export const signal = agent(
  'signal',
  { inputs: [Bars], outputs: [Opportunity, Quotes], order: 'all', state: initial },
  async ({ date, bars }, ctx) => {
    const tracks = new Map(ctx.state.tracks.map((track) => [track.symbol, track]));
    const quotes: Quote[] = [];
    let mayExit: boolean | undefined;

    for (const bar of bars) {
      const before = tracks.get(bar.symbol) ?? firstTrack(bar);
      const change = bar.close / before.close - 1;
      const track = advance(before, bar.close, change);
      const { state: falls, fired } = selloff.observe(before.falls, change, Date.parse(date));
      const exits =
        isLong(track) && fired.includes('selloff') && (mayExit ??= await ctx.flag(SelloffExit));
      const announced = isLong(track) && !exits;

      tracks.set(bar.symbol, { ...track, falls, announced });
      quotes.push({ bar, change, volatility: Math.sqrt(track.variance) });
      // Each term repeats the view, in case an earlier opportunity has expired.
      if (announced !== before.announced || track.term.age === 0) {
        ctx.emit(
          Opportunity,
          opportunity(date, track, announced, exits ? 'selloff' : track.term.rule),
        );
      }
    }

    ctx.setState({ tracks: [...tracks.values()] });
    ctx.emit(Quotes, { date, quotes });
  },
);

function opportunity(
  date: string,
  { symbol, fast, slow, variance }: Track,
  long: boolean,
  rule: string,
): trading.Opportunity {
  const trend = fast / slow - 1;
  return {
    signal_id: `${date}/${symbol}`,
    symbol: tickerOf(symbol),
    score: long ? '1' : '-1',
    confidence: toDecimal(Math.tanh(20 * Math.abs(trend))),
    horizon_ms: 86_400_000,
    features: { trend: toDecimal(trend), volatility: toDecimal(Math.sqrt(variance)) },
    inputs: [date],
    explanations: [rule],
  };
}

function firstTrack({ symbol, close }: Bar): Track {
  const term = { rule: 'hold', context: [1, 0, 0], age: 0, earned: 0 } as const;
  return {
    symbol,
    close,
    fast: close,
    slow: close,
    variance: 0,
    learned: bandit.initial,
    falls: selloff.initial,
    announced: false,
    term,
  };
}

function advance(before: Track, close: number, change: number): Track {
  const fast = smooth(before.fast, close, 20);
  const slow = smooth(before.slow, close, 100);
  const variance = smooth(before.variance, change ** 2, 30);
  const term = {
    ...before.term,
    age: before.term.age + 1,
    earned: before.term.earned + (isLong(before) ? change : 0),
  };
  const track = { ...before, close, fast, slow, variance, term };
  if (term.age < TERM) return track;
  // tanh keeps rewards and features between -1 and 1, where the bandit's exploration bonus is
  // meaningful.
  const learned = bandit.learn(
    before.learned,
    term.rule,
    term.context,
    Math.tanh(10 * term.earned),
  );
  const context = [1, Math.tanh(20 * (fast / slow - 1)), Math.tanh(50 * Math.sqrt(variance))];
  return {
    ...track,
    learned,
    term: { rule: bandit.choose(learned, context).arm, context, age: 0, earned: 0 },
  };
}

function isLong({ term, fast, slow }: Track): boolean {
  return term.rule === 'hold' || (term.rule === 'trend' && fast > slow);
}

function smooth(average: number, value: number, sessions: number): number {
  return average + ((value - average) * 2) / (sessions + 1);
}
