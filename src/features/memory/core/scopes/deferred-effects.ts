/**
 * Buffers the effects of loading a memory scope on demand. Loading can happen inside any call, even
 * a query, which has no way to emit effects. The actor drains the buffer in its next turn.
 */
import type { Effects } from '../../../../core/ports/index.ts';

export class DeferredEffects {
  readonly #waiting: ((out: Effects) => void)[] = [];
  readonly out: Effects = {
    put: (...args) => this.#defer((out) => out.put(...args)),
    send: (draft) => this.#defer((out) => out.send(draft)),
    timer: (...args) => this.#defer((out) => out.timer(...args)),
    perform: (...args) => this.#defer((out) => out.perform(...args)),
    cancel: (key) => this.#defer((out) => out.cancel(key)),
    answer: (value) => this.#defer((out) => out.answer(value)),
    audit: (entry) => this.#defer((out) => out.audit(entry)),
    bury: (...args) => this.#defer((out) => out.bury(...args)),
    measure: (...args) => this.#defer((out) => out.measure(...args)),
  };

  drain(out: Effects): void {
    if (this.#waiting.length > 0) for (const effect of this.#waiting.splice(0)) effect(out);
  }

  #defer(effect: (out: Effects) => void): void {
    this.#waiting.push(effect);
  }
}
