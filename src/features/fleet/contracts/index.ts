/** The contracts that Skein offers to the agents of a trading fleet. */
export * as marketdata from './marketdata.ts';
export * as trading from './trading.ts';
export { TRADING_CATALOGUE } from './catalogue.ts';
