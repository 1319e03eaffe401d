/**
 * The part of the memory actor that stores imported entries. The importing agent becomes their
 * author. The author named in the file is kept in the `imported` field.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { toWriteAnswer, type EntryRequests } from './entry-requests.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
} from '../actor-part.ts';
import type { EntryDraft } from './entry-derivation.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import type { Change } from '../log/writer.ts';

export class Imports implements MemoryPart {
  readonly name = 'import';
  readonly #scopes: ScopeRegistry;
  readonly #entries: EntryRequests;

  constructor(scopes: ScopeRegistry, entries: EntryRequests) {
    this.#scopes = scopes;
    this.#entries = entries;
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.ImportIntent, (entry, incoming) => {
        // A policy that forbids learning must forbid importing too.
        const asLearnRequest = {
          ...incoming,
          envelope: { ...incoming.envelope, type: memory.LearnIntent.type },
        };
        return entry.into === undefined
          ? this.#create(entry, asLearnRequest)
          : this.#link(entry.into, entry, asLearnRequest);
      }),
    ];
  }

  #create(entry: memory.ImportRequest, incoming: MessageTurn): memory.MemoryAnswer {
    const {
      key,
      holders: _holders,
      at = null,
      author = null,
      scope = 'agent',
      type = 'semantic',
      archived,
      succeeded,
      failed,
      ...content
    } = entry;
    const answer = this.#entries.learn(incoming, scope, {
      ...content,
      type,
      imported: [key, at, author],
    });
    if (!answer.ok) return answer;
    const targetScope = this.#scopes.getForWrite(answer.scope!, incoming.out);
    const counts = Object.entries({ succeeded, failed }).flatMap(([field, count = 0]): Change[] =>
      count === 0 ? [] : [{ field, count }],
    );
    if (counts.length > 0) targetScope.change(answer.id!, counts, incoming.now);
    if (archived === true) targetScope.archive(answer.id!, true, incoming.now);
    return answer;
  }

  /**
   * Adds the links and sources of the memory `id`, which was imported earlier. An import sends
   * these in a second pass, with the id in `into`, because an entry can refer to a later entry
   * whose id is not known until it is stored.
   */
  #link(
    id: string,
    { key, links = [], sources = [], origin, holders = [] }: memory.ImportRequest,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, now, out } = incoming;
    const known = this.#entries.readIfAllowed(id, requester);
    if (known?.imported?.key !== key || known.author !== requester.name) {
      return errorAnswer('not-found', `there is no memory ${id} that ${requester.name} imported`);
    }
    const denied = this.#entries.rights.refusal(incoming, known.scope);
    if (denied !== null) return denied;
    const scope = this.#scopes.getForWrite(known.scope, out);
    const [first, ...others] = holders;
    const draft: EntryDraft = {
      author: requester.name,
      links,
      sources,
      ...(origin === undefined ? {} : { origin }),
      ...(first === undefined
        ? {}
        : { imported: [first, known.at, known.imported.author, ...others] }),
    };
    return toWriteAnswer(scope, scope.update(id, draft, now));
  }
}
