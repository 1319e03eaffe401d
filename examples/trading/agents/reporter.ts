/**
 * Publishes a month's statement, and a snapshot of the desk's performance, when the next month's
 * first valuation arrives.
 */
import type { trading } from 'skein';
import { agent } from 'skein/fleet';
import { OPENING_ACCOUNT } from '../account.ts';
import { Alert, Finding, Snapshot, Statement, Valuation } from '../contracts.ts';
import { toDecimal } from '../decimal.ts';
import { decisionDate } from '../identifiers.ts';

interface Report {
  readonly draft: Statement;
  /** The value of the positions at the last close. */
  readonly exposure: number;
  /** The count, the sum and the sum of squares of the returns of complete months. */
  readonly returns: { readonly count: number; readonly sum: number; readonly squares: number };
}

const opening = Number(OPENING_ACCOUNT.cash);
const empty: Statement = {
  month: '',
  opening,
  closing: opening,
  peak: opening,
  drawdown: 0,
  findings: [],
};
const initial: Report = { draft: empty, exposure: 0, returns: { count: 0, sum: 0, squares: 0 } };

export const reporter = agent(
  'reporter',
  {
    inputs: [Valuation, Alert, Finding],
    outputs: [Statement, Snapshot],
    order: 'all',
    state: initial,
  },
  (event, { state, setState, emit }) => {
    let { draft, returns } = state;
    if ('severity' in event) {
      const finding = 'alert_id' in event ? toFinding(event) : event;
      return setState({ ...state, draft: { ...draft, findings: [...draft.findings, finding] } });
    }

    const month = event.date.slice(0, 7);
    if (month !== draft.month) {
      // A finding can arrive before its day's valuation.
      const { due = [], early = [] } = Object.groupBy(draft.findings, ({ date }) =>
        date < month ? 'due' : 'early',
      );
      if (draft.month !== '') {
        const change = draft.closing / draft.opening - 1;
        returns = {
          count: returns.count + 1,
          sum: returns.sum + change,
          squares: returns.squares + change ** 2,
        };
        emit(Statement, { ...draft, findings: due });
        emit(Snapshot, snapshot({ ...state, returns }, event.date));
      }
      draft = { ...empty, month, opening: draft.closing, findings: early };
    }

    const peak = Math.max(state.draft.peak, event.equity);
    const drawdown = Math.max(draft.drawdown, 1 - event.equity / peak);
    setState({
      draft: { ...draft, closing: event.equity, peak, drawdown },
      exposure: event.equity - Number(event.cash),
      returns,
    });
  },
);

function toFinding({ order_id: id, severity, description }: trading.Alert): Finding {
  return {
    date: decisionDate(id),
    severity: severity === 'INFO' ? 'notice' : 'warning',
    text: description,
  };
}

function snapshot(
  { draft, exposure, returns: { count, sum, squares } }: Report,
  date: string,
): trading.Snapshot {
  const mean = sum / count;
  const variance = (squares - count * mean ** 2) / (count - 1);
  return {
    snapshot_id: draft.month,
    generated_at: Math.max(0, Date.parse(date)),
    metrics: {
      pnl: toDecimal(draft.closing - opening, 2),
      drawdown_pct: toDecimal(100 * draft.drawdown, 4),
      sharpe: toDecimal(variance > 1e-12 ? mean * Math.sqrt(12 / variance) : 0, 4),
      exposure: toDecimal(exposure, 2),
    },
    audience: [{ role: 'risk', channel: 'output' }],
    pii_scope: 'NONE',
  };
}
