/** The types that the router and the connections to model servers share. */
export type * as inference from './inference.ts';
