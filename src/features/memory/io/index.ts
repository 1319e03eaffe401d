/** Recall: searching the index and ranking the results. */
export { recall, type Similar, readEngram } from './recall/ranking.ts';
