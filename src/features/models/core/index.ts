/**
 * The deterministic core of the model proxy: routing and admission of requests. The model servers
 * manage their own caches.
 */
export { Router, type RouterOptions } from './router.ts';
export { hashPromptBlocks } from './prefix-index.ts';
