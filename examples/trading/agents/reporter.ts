/** Publishes a month's statement when the next month's first valuation arrives. */
import { agent } from 'skein/fleet';
import { OPENING_ACCOUNT } from '../account.ts';
import { Finding, Statement, Valuation } from '../contracts.ts';

const opening = Number(OPENING_ACCOUNT.cash);
const initial: Statement = { month: '', opening, closing: opening, peak: opening, drawdown: 0, findings: [] };

export const reporter = agent(
  'reporter',
  { inputs: [Valuation, Finding], outputs: [Statement], order: 'all', state: initial },
  (event, { state, setState, emit }) => {
    if ('severity' in event) return setState({ ...state, findings: [...state.findings, event] });
    const month = event.date.slice(0, 7);
    // A finding can arrive before its day's valuation.
    const { due = [], early = [] } = Object.groupBy(state.findings, ({ date }) => (date < month ? 'due' : 'early'));
    if (month !== state.month && state.month !== '') emit(Statement, { ...state, findings: due });
    const draft = month === state.month ? state : { ...initial, month, opening: state.closing, findings: early };
    const peak = Math.max(state.peak, event.equity);
    setState({ ...draft, closing: event.equity, peak, drawdown: Math.max(draft.drawdown, 1 - event.equity / peak) });
  },
);
