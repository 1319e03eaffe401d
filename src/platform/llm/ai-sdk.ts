/** Loads the application's own copy of the AI SDK (the package `ai`) on first use. */
import type * as Sdk from 'ai';
import { installedSdk } from './installed-sdk.ts';

export const sdk: () => typeof Sdk = installedSdk('ai', '7', 'skein/ai-sdk');
