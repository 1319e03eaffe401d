/** Decides for each symbol whether to hold it. A LinUCB bandit learns which of three rules suits the state of the market. */
import { agent } from 'skein/fleet';
import { linUcb } from 'skein/decide';
import { type Bar, Bars, Signals, type View } from '../contracts.ts';

const bandit = linUcb({ arms: ['hold', 'trend', 'cash'], features: 3, alpha: 0.5 });
/** A rule is followed for this many sessions, and then rewarded with what it earned. */
const TERM = 20;

interface Track {
  readonly symbol: string;
  readonly close: number;
  /** Exponential moving averages: of the price over 20 and 100 sessions, and of the squared return over 30. */
  readonly fast: number;
  readonly slow: number;
  readonly variance: number;
  readonly learned: typeof bandit.initial;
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
  { inputs: [Bars], outputs: [Signals], order: 'all', state: initial },
  ({ date, bars }, { state, setState, emit }) => {
    const tracks = new Map(state.tracks.map((track) => [track.symbol, track]));
    const views = bars.map((bar): View => {
      const before = tracks.get(bar.symbol) ?? firstTrack(bar);
      const change = bar.close / before.close - 1;
      const track = advance(before, bar.close, change);
      tracks.set(bar.symbol, track);
      return { bar, change, volatility: Math.sqrt(track.variance), long: isLong(track), reason: track.term.rule };
    });
    setState({ tracks: [...tracks.values()] });
    emit(Signals, { date, views });
  },
);

function firstTrack({ symbol, close }: Bar): Track {
  const term = { rule: 'hold', context: [1, 0, 0], age: 0, earned: 0 } as const;
  return { symbol, close, fast: close, slow: close, variance: 0, learned: bandit.initial, term };
}

function advance(before: Track, close: number, change: number): Track {
  const fast = smooth(before.fast, close, 20);
  const slow = smooth(before.slow, close, 100);
  const variance = smooth(before.variance, change ** 2, 30);
  const term = { ...before.term, age: before.term.age + 1, earned: before.term.earned + (isLong(before) ? change : 0) };
  const track = { ...before, close, fast, slow, variance, term };
  if (term.age < TERM) return track;
  // tanh keeps rewards and features between -1 and 1, where the bandit's exploration bonus is meaningful.
  const learned = bandit.learn(before.learned, term.rule, term.context, Math.tanh(10 * term.earned));
  const context = [1, Math.tanh(20 * (fast / slow - 1)), Math.tanh(50 * Math.sqrt(variance))];
  return { ...track, learned, term: { rule: bandit.choose(learned, context).arm, context, age: 0, earned: 0 } };
}

function isLong({ term, fast, slow }: Track): boolean {
  return term.rule === 'hold' || (term.rule === 'trend' && fast > slow);
}

function smooth(average: number, value: number, sessions: number): number {
  return average + ((value - average) * 2) / (sessions + 1);
}
