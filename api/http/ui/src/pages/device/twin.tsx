import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useDraft } from "../../core/draft";
import { cell, isObject, leaves, pretty } from "../../core/format";
import { api, apiExact, Failure, ifMatch } from "../../core/http";
import { parseExact, stringify } from "../../core/json";
import { useLoad } from "../../core/load";
import { may } from "../../core/session";
import { roost } from "../../core/shell";
import { Button, Form, parseJson } from "../../parts/controls";
import { Command } from "../../parts/editor";
import { Card, type Content, Empty, ErrorNotice } from "../../parts/layout";
import { copyButton, notify } from "../../parts/overlay";
import { Table } from "../../parts/table";
import { badge, code } from "../../parts/values";
import type { Twin as Document } from "../../schemas";
import type { Subject } from "./subject";

type Section = Record<string, unknown>;

const withoutMetadata = ({ $metadata: _, $version: __, ...values }: Section): Section => values;

const editable = (twin: Document): Section => ({ tags: twin.tags, desired: withoutMetadata(twin.properties.desired) });

/** The merge patch (RFC 7396) that turns `before` into `after`. */
function patchBetween(before: Section, after: Section): Section {
  const [old, wanted] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  const entries = [...new Set([...old.keys(), ...wanted.keys()])].flatMap((name): [string, unknown][] => {
    const [from, to] = [old.get(name), wanted.get(name) ?? null];
    if (!isObject(from) || !isObject(to)) return pretty(from ?? null) === pretty(to) ? [] : [[name, to]];
    const inner = patchBetween(from, to);
    return Object.keys(inner).length ? [[name, inner]] : [];
  });
  return Object.fromEntries(entries);
}

/** The patch that the editor's text stands for, or what is wrong with that text. */
function review(base: Document, text: string): { patch?: Section; error?: Error } {
  try {
    parseJson("This text", text);
    const edited = parseExact(text);
    if (!isObject(edited) || !isObject(edited.tags) || !isObject(edited.desired) || Object.keys(edited).length > 2) {
      throw new Failure("This must be an object with exactly two objects in it: tags and desired");
    }
    return { patch: patchBetween(editable(base), edited) };
  } catch (error) {
    return { error: error as Error };
  }
}

function Editor({ twin, id, module, path }: Subject & { twin: Document }): VNode {
  /** `base` is the twin as it was at the first keystroke. Saving fails if that has changed. */
  const [draft, setDraft] = useState<{ base: Document; text: string }>();
  const { base, text } = draft ?? { base: twin, text: pretty(editable(twin)) };
  const { patch = {}, error } = review(base, text);
  const changed = leaves(patch);
  useDraft(Boolean(error) || Object.keys(patch).length > 0);
  const save = async (): Promise<void> => {
    if (error || !Object.keys(patch).length)
      throw new Failure(`Nothing was saved: the text ${error ? "has an error" : "has not changed"}`);
    const body = { tags: patch.tags, properties: patch.desired && { desired: patch.desired } };
    await api(`/twins/${path}`, { method: "PATCH", headers: ifMatch(base.etag), body }).catch((failure: Failure) => {
      throw failure.status === 412
        ? new Failure("Someone else has changed this twin. Discard your changes to see theirs")
        : failure;
    });
    setDraft(undefined);
    notify("The twin is saved");
  };
  return (
    <Form
      submit="Save"
      onSubmit={save}
      actions={<Button onClick={draft && (() => setDraft(undefined))}>Discard</Button>}
    >
      <textarea
        aria-label="Tags and desired properties"
        rows={Math.min(28, text.split("\n").length + 2)}
        value={text}
        aria-invalid={Boolean(error)}
        onInput={(event) => setDraft({ base, text: event.currentTarget.value })}
      />
      {error && <p class="bad">{error.message}</p>}
      {changed.length > 0 && (
        <pre>
          {changed.map(([path, value]) => (value === null ? `− ${path}\n` : `+ ${path} = ${stringify(value)}\n`))}
        </pre>
      )}
      {changed.length > 0 && (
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

function Comparison({ properties }: Document): VNode {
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
      empty={<Empty title="No properties yet">Set desired ones here. Reported ones come from the device.</Empty>}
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
  const canEdit = may("write-twins");
  return (
    <div class="split even">
      <Card
        title="Properties"
        note={`Desired version ${desired.$version}, reported ${reported.$version}`}
        actions={copyButton("Copy twin", () => pretty(data))}
      >
        <Comparison {...data} />
      </Card>
      <Card title="Tags and desired properties" note={canEdit ? "Only what you change is sent" : "Read-only"}>
        {canEdit ? (
          <Editor twin={data} {...subject} />
        ) : (
          <pre>{pretty({ tags: data.tags, desired: withoutMetadata(desired) })}</pre>
        )}
      </Card>
    </div>
  );
}
