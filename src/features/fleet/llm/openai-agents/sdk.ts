/**
 * The application's copy of the OpenAI Agents SDK. Bundlers get a static import instead: see
 * `tools/build/bridges.ts`.
 */
import type * as Sdk from '@openai/agents';
import { installedSdk } from '../../../../platform/llm/installed-sdk.ts';

export const sdk: () => typeof Sdk = installedSdk('@openai/agents', '0.20', 'skein/openai-agents');
