/** The buttons that correct and erase one memory, for the Memory view and an end user's page. */
import { discardDraft } from '../drafts.ts';
import { Action, Clipped, post, type Schema, toast, type View } from '../ui.ts';

interface Props {
  readonly id: string;
  readonly text: string;
  /** The fleet whose memory it is, or the name of the store. */
  readonly place: { readonly fleet: string } | { readonly memory: string | undefined };
}

export function MemoryActions({ id, text, place }: Props): View {
  const report = (done: string, { changed, remaining }: Schema<'ChangedMemory'>): void => {
    const duplicates = changed.length > 1 ? ', with its duplicates' : '';
    toast(
      [`${done}${duplicates}.`, ...remaining].join(' '),
      remaining.length > 0 ? 'bad' : undefined,
    );
  };
  const draft = `correct memory ${id}`;
  const correction = (
    <>
      <label class="field">
        Corrected text
        <textarea name="text" rows={5} required defaultValue={text} />
      </label>
      <p class="dim">
        Agents recall only the new text. The old one stays in the memory's history until you erase
        the memory.
      </p>
    </>
  );
  const erasure = (
    <>
      <p class="chat-text">
        <Clipped text={text} chars={600} />
      </p>
      <p class="dim">
        No agent recalls it again, and this cannot be undone. Messages and prompts that quote it
        stay until they are pruned or their user is erased.
      </p>
    </>
  );
  return (
    <div class="row memory-actions">
      <Action
        label="Correct…"
        role="operator"
        confirm={{ title: 'Correct this memory?', body: correction, draft }}
        run={async (_, { text: corrected = '' }) =>
          report(
            'Corrected',
            await post('/memories/{id}/revise', { id }, { ...place, text: corrected }),
          )
        }
      />
      <Action
        label="Erase…"
        role="operator"
        kind="danger"
        confirm={{ title: 'Erase this memory?', body: erasure }}
        run={async () => {
          report('Erased', await post('/memories/{id}/erase', { id }, place));
          await discardDraft(draft);
        }}
      />
    </div>
  );
}
