// The key of one device in an enrollment group.
import { api, Failure } from "../../core/http";
import { encode } from "../../core/location";
import { roost } from "../../core/shell";
import { hmac } from "../../core/signature";
import { type EditorProps, FieldError } from "../../parts/editor";
import { SHOW_KEYS, SHOWN_WARNING, showKeys } from "../../parts/keys";
import type { Attestation } from "../../schemas";

const REGISTRATION_ID = /^[\w.:-]{1,128}$/;

export const deriveEditor = (group: string): EditorProps => ({
  submit: "Show",
  intro: `The keys are derived from those of the group. ${SHOWN_WARNING}`,
  inputs: [
    { name: "id", label: "Registration id", required: true, hint: "In the same letter case as the device uses." },
  ],
  command: ({ id }) => roost("enrollment derive-key", [group, id?.trim()]),
  async run(values) {
    const id = values.id?.trim() ?? "";
    if (!REGISTRATION_ID.test(id)) {
      throw new FieldError("id", "An id has up to 128 characters of A-Z, a-z, 0-9 and -._:");
    }
    const route = `/enrollmentGroups/${encode(group)}/attestationmechanism`;
    const { primaryKey, secondaryKey } =
      (await api<Attestation>(route, { method: "POST", headers: SHOW_KEYS })).symmetricKey ?? {};
    if (!primaryKey || !secondaryKey) throw new Failure(`The group ${group} has no keys`);
    showKeys(id, { primaryKey: await hmac(primaryKey, id), secondaryKey: await hmac(secondaryKey, id) });
  },
});
