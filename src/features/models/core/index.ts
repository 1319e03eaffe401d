/** Several model servers as one: which of them gets which request. It routes and admits; what is in a cache is the servers' affair. */
export { Router, type RouterOptions } from './router.ts';
export { blocksOf } from './prefix-index.ts';
