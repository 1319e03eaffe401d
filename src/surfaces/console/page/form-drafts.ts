/** Saves the named fields of a form as a draft, and restores them when the form is shown again. */
import type { RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Draft, openDraft } from './drafts.ts';

type Field = HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement;

/**
 * A checkbox is kept only if it asks for that, because most are a consent that must be given each
 * time.
 */
const KEPT =
  ':is(textarea, select, input:not([type]), input[type=number], input[type=checkbox][data-draft])[name]';

export class FormDraft extends Draft<{ readonly fields: Readonly<Record<string, string>> }> {
  write(name: string, value: string): void {
    this.edit({ fields: { ...this.value.fields, [name]: value } });
  }

  /** Call it once the form's contents have been accepted. */
  clear(): Promise<void> {
    this.edit({ fields: {} });
    return this.editImages(() => []);
  }
}

export function openFormDraft(subject: string): FormDraft {
  return openDraft(subject, (key) => new FormDraft(key, { fields: {} }));
}

/** Returns the `ref` for a form with uncontrolled fields. Without a draft, nothing is kept. */
export function useDraftedForm(draft: FormDraft | undefined): RefObject<HTMLFormElement | null> {
  const ref = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => (draft === undefined ? undefined : connect(ref.current!, draft)), [draft]);
  return ref;
}

function connect(form: HTMLFormElement, draft: FormDraft): () => void {
  const restored = new WeakSet<Field>();
  const restoreNewFields = (): void => {
    for (const field of form.querySelectorAll<Field>(KEPT)) {
      const value = restored.has(field) ? undefined : draft.value.fields[fieldName(field)];
      restored.add(field);
      if (value === undefined) continue;
      if (isCheckbox(field)) field.checked = value !== '';
      else field.value = value;
      field.dispatchEvent(new Event('change'));
    }
  };
  // All fields are saved, because a text without the recipients or the limit beside it would mean
  // something else.
  const save = (): void => {
    const entries = [...form.querySelectorAll<Field>(KEPT)].map(
      (field) =>
        [fieldName(field), isCheckbox(field) && !field.checked ? '' : field.value] as const,
    );
    draft.edit({ fields: { ...draft.value.fields, ...Object.fromEntries(entries) } });
  };

  // Some fields appear only when their data has loaded.
  const observer = new MutationObserver(restoreNewFields);
  observer.observe(form, { childList: true, subtree: true });
  form.addEventListener('input', save);
  restoreNewFields();
  return () => {
    observer.disconnect();
    form.removeEventListener('input', save);
  };
}

function isCheckbox(field: Field): field is HTMLInputElement & { readonly type: 'checkbox' } {
  return field.type === 'checkbox';
}

function fieldName(field: Field): string {
  return isCheckbox(field) ? `${field.name}=${field.value}` : field.name;
}
