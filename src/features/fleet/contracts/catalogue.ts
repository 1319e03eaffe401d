/** The wire numbers of the trading contracts. */
import type { Catalogue } from '../../../core/contracts/index.ts';
import * as marketdata from './marketdata.ts';
import * as trading from './trading.ts';

export const TRADING_CATALOGUE: Catalogue = [
  [400, marketdata.TickEvent],
  [401, marketdata.BarEvent],
  [410, trading.OpportunityEvent],
  [411, trading.AllocateIntent],
  [412, trading.RiskContextState],
  [413, trading.RouteIntent],
  [414, trading.FillEvent],
  [415, trading.AlertEvent],
  [416, trading.SnapshotEvent],
];
