/** The application's copy of the AI SDK. */
import type * as Sdk from 'ai';
import { installedSdk } from '../installed-sdk.ts';

export const sdk: () => typeof Sdk = installedSdk('ai', 'skein/ai-sdk');
