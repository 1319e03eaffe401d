/** Installs the hooks through which the model SDKs' calls in steps and tools are observed. */
import { observeAiSdk } from './ai-sdk-calls.ts';
import { currentObserver } from './observed-calls.ts';
import { observeOpenAiAgents } from './openai-agents-calls.ts';
import { watchSdkRequests } from './sdk-requests.ts';

let isWatchingRequests = false;

/** Call before each run of a handler, because the application may load an SDK late. */
export function observeSdks(): void {
  observeAiSdk();
  observeOpenAiAgents();
  if (!isWatchingRequests) watchSdkRequests((isAiSdk, origin) => currentObserver()?.startRequest(isAiSdk, origin));
  isWatchingRequests = true;
}
