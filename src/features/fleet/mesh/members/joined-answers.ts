/**
 * In a process that has called `joinMesh`, runs the user's `answer` function for the requests of
 * gathers, and sends the answers to the node.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CancelledError, errorMessage } from '../../../../core/kernel/index.ts';
import { acceptPayload } from '../../engine/storage/payloads.ts';
import type { AnswerContext, JoinMeshOptions } from './join-types.ts';
import type { AskLine, ClientLine } from './member-lines.ts';
import { freezePayload, acceptRemotePayload } from '../action-runner.ts';
import { acceptSpend } from '../../engine/definition/usage.ts';
import type { SpendReports } from './spend-reports.ts';
import { operationKey } from '../operation-key.ts';

export class JoinedAnswers {
  readonly #options: Pick<JoinMeshOptions, 'offers' | 'answer'>;
  readonly #send: (line: ClientLine) => void;
  readonly #reports: SpendReports;
  /** The calls in flight, by call number, which is unique on one connection. */
  readonly #open = new Map<number, AbortController>();

  constructor(
    options: Pick<JoinMeshOptions, 'offers' | 'answer'>,
    reports: SpendReports,
    send: (line: ClientLine) => void,
  ) {
    this.#options = options;
    this.#send = send;
    this.#reports = reports;
  }

  ask({ id, contract: type, payload, calls }: AskLine): void {
    const contract = this.#options.offers?.find((one) => one.type === type);
    const spend: AnswerContext['spend'] = (report) => this.#reports.add(id, acceptSpend(report));
    let data: unknown;
    for (const { call, member } of calls) {
      const controller = new AbortController();
      this.#open.set(call, controller);
      const ctx = {
        member,
        type,
        idempotencyKey: operationKey(id),
        signal: controller.signal,
        spend,
      };
      const work = async (): Promise<ClientLine> => {
        const answer = await this.#options.answer!(
          (data ??= freezePayload(acceptRemotePayload(contract, payload))),
          ctx,
        );
        // Do not parse the answer with the contract here. The fleet and the caller do, and a
        // transformation would be applied once too often.
        return {
          type: 'answer',
          call,
          value: acceptPayload(answer ?? null, `the answer of ${member}`),
        };
      };
      void work()
        .catch((error: unknown): ClientLine => ({
          type: 'answer',
          call,
          error: errorMessage(error),
        }))
        .then((line) => (this.#reports.hasUnsent ? nextTurn(line) : line)) // lets the report of its cost be sent first
        .then((line) => !controller.signal.aborted && this.#open.delete(call) && this.#send(line));
    }
  }

  cancel(call: number): void {
    this.#open.get(call)?.abort(new CancelledError('the answer is no longer needed'));
    this.#open.delete(call);
  }

  cancelAll(): void {
    for (const call of this.#open.keys()) this.cancel(call);
  }
}
