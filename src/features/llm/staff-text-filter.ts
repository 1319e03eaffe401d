/** Removes staff's names and comments from the results of a run's tool calls, which its stream and its model get. */
import { errorMessage } from '../../core/kernel/index.ts';
import { withoutStaffText } from '../fleet/engine/core/staff-text.ts';

export class StaffTextFilter {
  /** By the id of a tool call: the original of each text that was changed. */
  readonly #originals = new Map<string, Map<string, string>>();

  result<T>(toolCallId: string, result: T): T {
    const originals = new Map<string, string>();
    const shown = withoutStaffText(result, (original, changed) => originals.set(changed, original));
    if (originals.size > 0) this.#originals.set(toolCallId, originals);
    return shown;
  }

  /** The handler finds the original error in `cause`. */
  error(toolCallId: string, error: unknown): unknown {
    const message = errorMessage(error);
    const shown = this.result(toolCallId, message);
    return shown === message ? error : new Error(shown, { cause: error });
  }

  /**
   * Puts the original texts back into the JSON that identifies a model call. Its place in the step log then depends on what
   * happened, and not on how the model is told.
   */
  restore(json: string): string {
    const escape = (text: string): string => JSON.stringify(text).slice(1, -1);
    let restored = json;
    for (const [toolCallId, originals] of this.#originals) {
      const start = restored.indexOf(JSON.stringify(toolCallId));
      if (start < 0) continue;
      for (const [shown, original] of originals) {
        restored = restored.slice(0, start) + restored.slice(start).replace(escape(shown), () => escape(original));
      }
    }
    return restored;
  }
}
