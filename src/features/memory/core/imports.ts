/**
 * The part of the memory actor that stores imported entries. The importing agent becomes their author. The author named in the
 * file is kept in the `imported` field.
 */
import { memory } from '../../../core/contracts/index.ts';
import { answerOf, type Engrams } from './engrams.ts';
import { type Handling, type Heard, no, on, type Part } from './part.ts';
import type { Scopes } from './scopes.ts';
import type { Change } from './writer.ts';

export class Imports implements Part {
  readonly name = 'import';
  readonly #scopes: Scopes;
  readonly #engrams: Engrams;

  constructor(scopes: Scopes, engrams: Engrams) {
    this.#scopes = scopes;
    this.#engrams = engrams;
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.ImportIntent, (entry, heard) => {
        // A policy that forbids learning must forbid importing too.
        const learning = { ...heard, envelope: { ...heard.envelope, type: memory.LearnIntent.type } };
        return entry.into === undefined ? this.#create(entry, learning) : this.#link(entry.into, entry, learning);
      }),
    ];
  }

  #create(entry: memory.ImportRequest, heard: Heard): memory.MemoryAnswer {
    const { key, at = null, author = null, scope = 'agent', type = 'semantic', archived, succeeded, failed, ...said } = entry;
    const answer = this.#engrams.learn(heard, scope, { ...said, type, imported: [key, at, author] });
    if (!answer.ok) return answer;
    const into = this.#scopes.use(answer.scope!, heard.out);
    const counts = Object.entries({ succeeded, failed }).flatMap(([field, count = 0]): Change[] =>
      count === 0 ? [] : [{ field, count }],
    );
    if (counts.length > 0) into.change(answer.id!, counts, heard.now);
    if (archived === true) into.archive(answer.id!, true, heard.now);
    return answer;
  }

  /**
   * Adds an imported entry's references. This is a second pass, because an entry can refer to a later one, whose id is not known
   * until it is stored.
   */
  #link(id: string, { key, links = [], sources = [], origin }: memory.ImportRequest, heard: Heard): memory.MemoryAnswer {
    const { speaker, now, out } = heard;
    const known = this.#engrams.readable(id, speaker);
    if (known?.imported?.key !== key || known.author !== speaker.name)
      return no('not-found', `there is no memory ${id} that ${speaker.name} imported`);
    const denied = this.#engrams.rights.refusal(heard, known.scope);
    if (denied !== null) return denied;
    const scope = this.#scopes.use(known.scope, out);
    const draft = { author: speaker.name, links, sources, ...(origin === undefined ? {} : { origin }) };
    return answerOf(scope, scope.update(id, draft, now));
  }
}
