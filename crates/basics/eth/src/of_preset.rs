//! Helpers for wrapping the mainnet and minimal versions of a container in one type, so that callers need not be generic over the preset.

/// Either the mainnet or the minimal version of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OfPreset<A, B> {
    Mainnet(A),
    Minimal(B),
}

/// Evaluates an expression on the container inside an `OfPreset`, whichever preset it has.
macro_rules! either {
    ($container:expr, $inner:ident => $result:expr) => {
        match $container {
            $crate::of_preset::OfPreset::Mainnet($inner) => $result,
            $crate::of_preset::OfPreset::Minimal($inner) => $result,
        }
    };
}

/// Defines a wrapper type that holds a container of either preset, and has the methods of [`Container`].
macro_rules! of_preset {
    ($(#[$doc:meta])* $name:ident = $module:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name(
            $crate::of_preset::OfPreset<
                $crate::containers::mainnet::$module::$name,
                $crate::containers::minimal::$module::$name,
            >,
        );

        impl $name {
            /// Decodes SSZ.
            ///
            /// # Errors
            /// The bytes are not valid SSZ of the container.
            pub fn from_ssz(preset: $crate::Preset, ssz: &[u8]) -> Result<Self, $crate::DecodeError> {
                use $crate::{Container, of_preset::OfPreset};
                Ok($name(match preset {
                    $crate::Preset::Mainnet => OfPreset::Mainnet(Container::from_ssz(ssz)?),
                    $crate::Preset::Minimal => OfPreset::Minimal(Container::from_ssz(ssz)?),
                }))
            }

            /// Decodes the Beacon API's JSON.
            ///
            /// # Errors
            /// The text is not valid JSON of the container.
            pub fn from_json(preset: $crate::Preset, json: &[u8]) -> Result<Self, $crate::DecodeError> {
                use $crate::of_preset::OfPreset;
                Ok($name(match preset {
                    $crate::Preset::Mainnet => OfPreset::Mainnet(serde_json::from_slice(json)?),
                    $crate::Preset::Minimal => OfPreset::Minimal(serde_json::from_slice(json)?),
                }))
            }

            /// Encodes the container as SSZ.
            pub fn to_ssz(&self) -> Vec<u8> {
                either!(&self.0, inner => $crate::Container::to_ssz(inner))
            }

            /// Encodes the container as Beacon API JSON.
            pub fn to_json(&self) -> Vec<u8> {
                either!(&self.0, inner => serde_json::to_vec(inner).expect("containers are always writable"))
            }

            /// The hash tree root.
            pub fn root(&self) -> $crate::Root {
                either!(&self.0, inner => $crate::Container::root(inner))
            }

            /// Returns the size of the type's SSZ encoding in bytes, or `None` if the size is variable.
            pub fn ssz_size(preset: $crate::Preset) -> Option<usize> {
                use $crate::Container;
                match preset {
                    $crate::Preset::Mainnet => $crate::containers::mainnet::$module::$name::ssz_size(),
                    $crate::Preset::Minimal => $crate::containers::minimal::$module::$name::ssz_size(),
                }
            }

            /// Returns the preset that determines the container's sizes.
            pub fn preset(&self) -> $crate::Preset {
                match &self.0 {
                    $crate::of_preset::OfPreset::Mainnet(_) => $crate::Preset::Mainnet,
                    $crate::of_preset::OfPreset::Minimal(_) => $crate::Preset::Minimal,
                }
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                either!(&self.0, inner => inner.serialize(serializer))
            }
        }
    };
}

pub(crate) use {either, of_preset};
