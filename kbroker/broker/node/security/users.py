"""Sets the SCRAM users that a broker is started with."""

from typing import TYPE_CHECKING

from kbroker.broker.node.errors import StartupError
from kbroker.security.authentication.scram_users import credential_of, parse_users
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest

if TYPE_CHECKING:
    from kbroker.controller.channel import ControllerChannel
    from kbroker.controller.image.metadata_image import MetadataImage


async def set_users(entries: str, controller: ControllerChannel, image: MetadataImage) -> None:
    """Store the credentials of `kbroker.scram.users`, unless the metadata already have them.

    Raises StartupError if an entry is malformed or the controller refuses it.
    """
    try:
        for each in parse_users(entries):
            if image.kept.scram.get((each.name, each.mechanism)) != credential_of(each):
                request = AlterUserScramCredentialsRequest(upsertions=[each])
                (result,) = (await controller.send(request)).results
                if result.error_code:
                    raise RequestError(ErrorCode(result.error_code), result.error_message)
    except (ValueError, RequestError) as error:
        raise StartupError(f"cannot set the users of kbroker.scram.users: {error}.") from error
