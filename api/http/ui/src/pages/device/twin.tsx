import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { mayOwn } from "../../core/customers";
import { useDraft } from "../../core/draft";
import { cell, isObject, leaves, pretty } from "../../core/format";
import { apiExact, Failure, ifMatch } from "../../core/http";
import { parseExact, stringify } from "../../core/json";
import { useLoad } from "../../core/load";
import { applyPatch, conflicts, patchBetween, type Section } from "../../core/patch";
import { type Typed, useRecovery } from "../../core/recovery";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import { Button, type Fields, Form, parseJson } from "../../parts/controls";
import { Command } from "../../parts/editor";
import { Card, type Content, Empty, ErrorNotice, Notice } from "../../parts/layout";
import { copyButton, notify } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { badge, code } from "../../parts/values";
import type { Twin as Document } from "../../schemas";
import type { Subject } from "./subject";

/** The part of a twin that can be edited. */
interface Base {
  etag: Document["etag"];
  values: Section;
}

interface Review {
  patch?: Section;
  error?: Error;
}

const withoutMetadata = ({ $metadata: _, $version: __, ...values }: Section): Section => values;

/** A limited grant cannot write tags. */
const baseOf = ({ etag, tags, properties }: Document): Base => ({
  etag,
  values: { ...(may("write-twins") && { tags }), desired: withoutMetadata(properties.desired) },
});

const editorTitle = (): string => (may("write-twins") ? "Tags and desired properties" : "Desired properties");

const listChanges = (patch: Section): VNode => (
  <pre>
    {leaves(patch).map(([path, value]) => (value === null ? `− ${path}\n` : `+ ${path} = ${stringify(value)}\n`))}
  </pre>
);

/** The patch that the editor's text stands for, or what is wrong with that text. */
function review(base: Base, text: string): Review {
  try {
    parseJson("This text", text);
    const edited = parseExact(text);
    const names = Object.keys(base.values);
    if (!isObject(edited) || !names.every((name) => isObject(edited[name])) || Object.keys(edited).length > names.length) {
      const number = names.length > 1 ? "two objects" : "one object";
      throw new Failure(`This must be an object with exactly ${number} in it: ${names.join(" and ")}`);
    }
    return { patch: patchBetween(base.values, edited) };
  } catch (error) {
    return { error: error as Error };
  }
}

/** `base` is the twin as it was at the first keystroke. Saving fails if that has changed. */
interface Draft {
  base: Base;
  text: string;
  /** The paths at which the text replaces somebody else's change. */
  overridden?: string[];
}

/** Returns a draft that makes the changes of `patch` to `twin`. */
function reapplied(patch: Section, twin: Document): Draft {
  const base = baseOf(twin);
  return { base, text: pretty(applyPatch(base.values, patch)) };
}

/** Of a valid text only the patch is stored, because the rest of the twin may contain secrets. */
function toTyped({ base, text }: Draft, patch?: Section): Typed {
  const whole = { base: stringify(base), text };
  return patch ? { values: { ...whole, patch: stringify(patch) }, secrets: ["base", "text"] } : { values: whole };
}

function fromTyped({ base, text, patch }: Partial<Fields>, twin: Document): Draft | undefined {
  if (text !== undefined) return { base: base ? parseExact<Base>(base) : baseOf(twin), text };
  return patch ? reapplied(parseExact<Section>(patch), twin) : undefined;
}

/** A draft without changes gives way to a newer twin. */
function isCurrentOrChanged({ base, text }: Draft, twin: Document): boolean {
  const { patch } = review(base, text);
  return base.etag === twin.etag || !patch || Object.keys(patch).length > 0;
}

function Editor({ twin, id, module, path }: Subject & { twin: Document }): VNode {
  const recovered = useRecovery("twin", (): Typed | undefined =>
    draft && isDirty ? toTyped(draft, error ? undefined : patch) : undefined,
  );
  const [typed, setDraft] = useState<Draft | undefined>(() => recovered && fromTyped(recovered.values, twin));
  const draft = typed && isCurrentOrChanged(typed, twin) ? typed : undefined;
  // A new form has no refusal.
  const [attempt, setAttempt] = useState(0);
  const [isLost] = useState(recovered && !draft);
  const { base, text, overridden = [] }: Draft = draft ?? reapplied({}, twin);
  const { patch = {}, error }: Review = review(base, text);
  const hasChanges = Object.keys(patch).length > 0;
  const isDirty: boolean = Boolean(error) || hasChanges;
  const theirs = patchBetween(base.values, baseOf(twin).values);
  const isStale = isDirty && base.etag !== twin.etag;
  useDraft(isDirty);
  const save = async (): Promise<void> => {
    if (error || !isDirty)
      throw new Failure(`Nothing was saved: the text ${error ? "has an error" : "has not changed"}`);
    const body = { tags: patch.tags, properties: patch.desired && { desired: patch.desired } };
    const options = { method: "PATCH", headers: ifMatch(base.etag), body };
    const saved = await apiExact<Document>(`/twins/${path}`, options).catch((failure: Failure) => {
      throw failure.status === 412 ? new Failure("Nothing was saved: reapply your changes to the newer twin") : failure;
    });
    setDraft((last) => (last && last.text !== text ? { base: baseOf(saved), text: last.text } : undefined));
    notify("The twin is saved");
  };
  const restart = (next?: Draft): void => {
    setDraft(next);
    setAttempt(attempt + 1);
  };
  const reapply = (): void =>
    restart({ ...reapplied(patch, twin), overridden: [...new Set([...overridden, ...conflicts(patch, theirs)])] });
  return (
    <Form
      key={attempt}
      submit="Save"
      onSubmit={save}
      actions={[
        <Button key="discard" onClick={draft && (() => restart())}>
          Discard
        </Button>,
        isStale && (
          <Button key="reapply" onClick={error ? undefined : reapply}>
            Reapply my changes
          </Button>
        ),
      ]}
    >
      {isLost && !draft && !attempt && (
        <Notice tone="warn" title="Your changes were not kept, because they may hold a secret" />
      )}
      <textarea
        aria-label={editorTitle()}
        rows={Math.min(28, text.split("\n").length + 2)}
        value={text}
        aria-invalid={Boolean(error)}
        onInput={(event) => setDraft({ ...draft, base, text: event.currentTarget.value })}
      />
      {error && <p class="bad">{error.message}</p>}
      {isStale && (
        <Notice tone="warn" title="Someone else has changed this twin">
          {listChanges(theirs)}
        </Notice>
      )}
      {overridden.length > 0 && !isStale && (
        <Notice tone="warn" title={`Saving replaces their change of ${overridden.join(", ")}`} />
      )}
      {hasChanges && listChanges(patch)}
      {hasChanges && (
        <Command
          text={roost("twin update", [id], { module, tags: stringify(patch.tags), desired: stringify(patch.desired) })}
        />
      )}
    </Form>
  );
}

/** A device may report `1` for a desired `1.0`. */
const normalized = (value: unknown): string => JSON.stringify(JSON.parse(stringify(value)));

/** Lets a long path wrap after its dots. */
const breakable = (path: string): Content =>
  path.split(/(?<=\.)/).map((name, index) => (
    <span key={index} class="segment">
      {name}
    </span>
  ));

function Comparison({ properties, canEdit }: Document & { canEdit: boolean }): VNode {
  const [desired, reported] = [
    new Map(leaves(withoutMetadata(properties.desired))),
    new Map(leaves(withoutMetadata(properties.reported))),
  ];
  const state = (path: string): Content => {
    if (!desired.has(path)) return null;
    // Plug and Play devices acknowledge a property with an object that has its `value`.
    const value = reported.get(path) ?? reported.get(`${path}.value`);
    return badge(
      value === undefined
        ? "not reported"
        : normalized(value) === normalized(desired.get(path))
          ? "in sync"
          : "differs",
    );
  };
  return (
    <Table
      label="Properties"
      rows={{ data: [...new Set([...desired.keys(), ...reported.keys()])].sort() }}
      empty={
        <Empty title="No properties yet">{canEdit && "Set desired ones here. "}Reported ones come from the device.</Empty>
      }
      columns={[
        ["Property", breakable, "wrap"],
        ["Desired", (path) => code(cell(desired.get(path))), "wrap"],
        ["Reported", (path) => code(cell(reported.get(path))), "wrap"],
        ["State", state],
      ]}
    />
  );
}

export function Twin(subject: Subject): Content {
  const route = `/twins/${subject.path}`;
  const { data, error } = useLoad(route, () => apiExact<Document>(route), 1000);
  if (!data) return <ErrorNotice error={error} />;
  const { desired, reported } = data.properties;
  const canEdit = mayOwn("write-twins", subject.id);
  return (
    <div class="split even">
      <Card
        title="Properties"
        note={`Desired version ${desired.$version}, reported ${reported.$version}`}
        actions={copyButton("Copy twin", () => pretty(data))}
      >
        <Comparison {...data} canEdit={canEdit} />
      </Card>
      {canEdit && (
        <Card title={editorTitle()} note="Only what you change is sent">
          <Editor twin={data} {...subject} />
        </Card>
      )}
      {!may("write-twins") && (
        <Card title={canEdit ? "Tags" : "Tags and desired properties"} note="Read-only">
          <pre>{pretty(canEdit ? data.tags : { tags: data.tags, desired: withoutMetadata(desired) })}</pre>
        </Card>
      )}
    </div>
  );
}
