/** Installs the hooks through which the model SDKs' calls in handlers are observed. */
import { observeAiSdk } from './ai-sdk-calls.ts';
import { plainCallObserver } from './observed-calls.ts';
import { observeOpenAiAgents } from './openai-agents-calls.ts';
import { watchSdkRequests } from './sdk-requests.ts';

let isWatchingRequests = false;

/** Call before each run of a handler, because the application may load an SDK late. */
export function observeSdks(): void {
  observeAiSdk();
  observeOpenAiAgents();
  if (!isWatchingRequests) watchSdkRequests((origin) => plainCallObserver()?.noteOrigin(origin));
  isWatchingRequests = true;
}
